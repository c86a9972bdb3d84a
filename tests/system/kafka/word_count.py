"""Counts words with Quix Streams, which keeps its state in a compacted topic: word_count.py BROKER STATE_DIR WORD..."""

import json
import sys

from quixstreams import Application, State


def main(broker: str, state_dir: str, *words: str) -> None:
    app = Application(broker_address=broker, consumer_group="count", auto_offset_reset="earliest", state_dir=state_dir)
    topic = app.topic("words")
    counts: dict[str, int] = {}

    def count(row: dict[str, str], state: State) -> None:
        counts[row["word"]] = state.get("n", 0) + 1
        state.set("n", counts[row["word"]])

    with app.get_producer() as producer:
        for word in words:
            producer.produce(topic.name, key=word, value=json.dumps({"word": word}))
    app.dataframe(topic).update(count, stateful=True)
    app.run(count=len(words), timeout=60)
    print(*(f"{word}={n}" for word, n in sorted(counts.items())))


if __name__ == "__main__":
    main(*sys.argv[1:])
