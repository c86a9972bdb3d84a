"""Counts words exactly once with Quix Streams: word_totals.py BROKER STATE_DIR [N_WORDS]

Each word's new count goes to the topic `totals`, and each ten words are one transaction. After N_WORDS words the
program hangs, so that it can be killed within a transaction.
"""

import itertools
import signal
import sys

from quixstreams import Application, State


def main(broker: str, state_dir: str, n_words: str = "-1") -> None:
    app = Application(
        broker_address=broker,
        consumer_group="totals",
        auto_offset_reset="earliest",
        state_dir=state_dir,
        processing_guarantee="exactly-once",
        commit_every=10,
        commit_interval=30,
        # With the same two names, a successor needn't wait until the session and the transaction have timed out.
        consumer_extra_config={"group.instance.id": "only"},
        producer_extra_config={"transactional.id": "only"},
    )
    numbers = itertools.count()

    def count(word: str, state: State) -> str:
        if next(numbers) == int(n_words):
            signal.pause()
        state.set("n", state.get("n", 0) + 1)
        return f"{word}={state.get('n')}"

    words = app.dataframe(app.topic("words", value_deserializer="str"))
    words.apply(count, stateful=True).to_topic(app.topic("totals", value_serializer="str"))
    app.run()


if __name__ == "__main__":
    main(*sys.argv[1:])
