"""An outbox relay: appends each row of the table `outbox` once. It may be killed at any point and run again."""

import sqlite3
import urllib.request

db = sqlite3.connect("shop.db", isolation_level=None)
# `autoincrement` keeps SQLite from using an id twice, which would reuse its idempotency key.
db.execute("create table if not exists outbox (id integer primary key autoincrement, event text)")
for row_id, event in db.execute("select id, event from outbox order by id").fetchall():
    headers = {"Idempotency-Key": f"shop-{row_id}"}
    request = urllib.request.Request("http://localhost:8080/v1/records", event.encode(), headers)
    urllib.request.urlopen(request, timeout=30)
    db.execute("delete from outbox where id = ?", (row_id,))
