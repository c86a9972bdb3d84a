"""A consumer that stores each record once in SQLite: `proglog read --cursor worker --format json -- python3 worker.py`.

A second insert of a record does nothing. The key includes the timestamp, because a restore reuses offsets.
"""

import base64
import json
import sqlite3
import sys

with sqlite3.connect("worker.db") as db:  # commits at the end, or not at all
    db.execute("create table if not exists done (offset, timestamp, data, primary key (offset, timestamp))")
    for record in map(json.loads, sys.stdin.buffer):
        # Bytes that aren't UTF-8 come in `value`, as base64.
        data = record["text"].encode() if "text" in record else base64.b64decode(record["value"] or "")
        db.execute("insert or ignore into done values (?, ?, ?)", (record["offset"], record.get("timestamp", ""), data))
