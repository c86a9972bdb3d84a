"""The drills of docs/undo.md, as printed, on three nodes while another topic is in use."""

import contextlib
import json
import re
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import confluent_kafka as ck
from broker import ROOT, WAIT, admin_client, produce, result, settings
from nodes import Nodes, cluster, wait_until
from programs import run
from shared_s3 import new_url

N_PARTITIONS = 2
N_OLD = 20
N_READ = 3
N_NEW = 6


class Drill:
    """One topic, and the backup from which it comes back: the bucket at `url`, or else a directory."""

    def __init__(self, nodes: Nodes, topic: str, url: str | None) -> None:
        self.nodes = nodes
        self.topic = topic
        self.url = url
        self.brokers = nodes.all("kafka")

    def ask(self, words: str) -> str:
        return run(f"proglog {words} --server {self.nodes.all('grpc')}")

    def commands(self, heading: str) -> list[str]:
        section = (ROOT / "docs/undo.md").read_text().split(f"# {heading}\n")[1].split("\n#")[0]
        section = section.replace("log-a:8400", self.nodes.all("grpc")).replace("orders", self.topic)
        section = section.replace("/backup/proglog", "before" if self.url else "copy")
        blocks = re.findall(r"(?:^    .*\n)+", section.replace("s3://backups/proglog", self.url or ""), re.M)
        # A command with a prompt is followed by its output, which tests/system/manual/run compares.
        return [it.splitlines()[0].removeprefix("    $ ") if it.startswith("    $ ") else it for it in blocks]

    def send(self, word: str, count: int) -> None:
        records = [{"key": f"key {n}", "value": f"{word} {n}"} for n in range(count)]
        produce(self.topic, records, bootstrap_servers=self.brokers, partitioner="murmur2_random")

    def records(self) -> list[dict[str, object]]:
        """The topic's records without their Raft terms, which a restore needn't keep."""
        lines = self.ask(f"read --topic {self.topic} --format json").splitlines()
        return [json.loads(line) | {"term": None} for line in lines]

    def is_empty(self) -> bool:
        logs = json.loads(self.nodes.call("a", "GET", f"/v1/topics/{self.topic}")[1])["logs"]
        return all(log["lowest_offset"] == log["next_offset"] for log in logs)

    def back_up(self) -> None:
        self.ask("bucket flush" if self.url else "backup copy")

    def make_mistake(self, mistake: str) -> None:
        if mistake == "emptied":
            # Partition 1 keeps some of its records, which must not come back twice.
            admin = admin_client(bootstrap_servers=self.brokers)
            for partition, offset in enumerate([ck.OFFSET_END, N_READ + 1]):
                result(admin.delete_records([ck.TopicPartition(self.topic, partition, offset)]))
        elif mistake == "expired":
            self.ask(f"topics set {self.topic} --retain-age 1s --yes")
            wait_until("retention has emptied the topic", self.is_empty)
            self.ask(f"topics set {self.topic} --retain-age 9d")
        else:
            self.ask(f"topics delete {self.topic} --yes")
        if mistake != "deleted":
            self.send("new", N_NEW)
            self.ask(f"groups reset mailer --topic {self.topic} --to end --yes")

    def logged_time(self) -> str:
        """When a node has first logged a removal or a change of this topic."""
        pattern = rf'^(\S+) .*(?:deleted|removed|truncated|changed).*"{self.topic}["~]'

        def times() -> list[str]:
            return re.findall(pattern, "".join(log.read_text() for log in self.nodes.folder.glob("*.log")), re.M)

        wait_until("the mistake is logged", times)
        return min(times())

    def undo(self, mistake: str, fits_twice: bool) -> None:
        commands = self.commands("Bring the topic back")
        if self.url:
            [command] = self.commands("From a bucket" if fits_twice else "Download only once")
            command = re.sub(r"--at \S+", f"--at {self.logged_time()}", command)
            if fits_twice:
                commands = [command, command.replace("--dry-run", "")]
            else:
                run(command)
        flags = "--include-deleted" if mistake == "emptied" and fits_twice and not self.url else ""
        if mistake == "recreated" and not self.url:
            [flags] = re.findall(r"(--id \w+) +# set aside", run(f"! {commands[0].strip()} 2>&1"))
        if not fits_twice:
            describe, *steps = self.commands("If the topic doesn't fit twice")
            noted = re.findall(rf"^{self.topic} +(\d+) +(\d+) ", run(describe), re.M)
            commands = steps[:2] if mistake == "recreated" else steps[2:]
        for command in commands:
            run(command.replace("topics restore", f"topics restore {flags}"))

        # The download has the offsets from before the mistake. The directory has had another run since.
        if mistake in ("emptied", "expired") and not self.url:
            run(self.commands("A group has jumped ahead")[0].replace("@-3h", "start"))
        elif not fits_twice and self.url:
            assert len(noted) == N_PARTITIONS, noted
            [reset] = self.commands("A group was reset")
            for partition, offset in noted:
                run(re.sub(r"--partition \d+ --to \d+", f"--partition {partition} --to {offset}", reset))

    def practise(self, mistake: str, fits_twice: bool) -> None:
        self.ask(f"topics create {self.topic} --partitions {N_PARTITIONS} --retain-age 9d")
        self.send("old", N_OLD)
        self.ask(f"groups reset mailer --topic {self.topic} --to {N_READ} --yes")
        old = self.records()
        self.back_up()
        self.make_mistake(mistake)
        self.back_up()
        self.undo(mistake, fits_twice)
        run(self.commands("If the command fails")[0])
        self.check(old, 0 if mistake == "deleted" else N_NEW)
        self.back_up()
        if mistake == "recreated" and fits_twice and not self.url:
            self.undo_another_deletion()

    def undo_another_deletion(self) -> None:
        """The backup now has several copies, and only the current one has all records."""
        records = self.records()
        self.make_mistake("deleted")
        restore = self.commands("Bring the topic back")[1].strip()
        [choice] = re.findall(r"(--id \w+) +# current", run(f"! {restore} 2>&1"))
        run(f"{restore} {choice}")
        assert self.records() == records
        # Version 0.1.4 set copies aside without these files.
        run("rm copy/logs/*/set-aside")
        listed = run(f"! {restore.replace('--replace', '--as unused')} 2>&1")
        assert run("\n".join(re.findall(r"^  (proglog .*)", listed, re.M))).count("old") == N_OLD, listed

    def check(self, old: list[dict[str, object]], n_new: int) -> None:
        records = self.records()
        assert len(old) == N_OLD, old
        for record in old:
            assert record in records, f"LOST: {record} isn't among {records}"
        new = sorted(record["text"] for record in records if record not in old)
        assert new == [f"new {n}" for n in range(n_new)], new
        assert len({(record["key"], record["partition"]) for record in records}) == N_OLD, "a key has moved"
        assert "--retain-age 9d" in self.ask(f"topics describe {self.topic}")
        for log in f"{self.topic}~0", f"{self.topic}~1":
            cursor = json.loads(self.ask(f"cursors list --log {log} --output json"))
            assert cursor["group"] and cursor["offset"] <= N_READ, f"SKIPPED: {cursor}"


@contextlib.contextmanager
def other_topic_in_use(nodes: Nodes) -> Iterator[None]:
    """Appends to another topic without retries, so that any error shows."""
    run(f"proglog topics create other --server {nodes.all('grpc')}")
    producer = ck.Producer(settings({"bootstrap_servers": nodes.all("kafka"), "retries": 0}))
    is_over = threading.Event()
    errors: list[ck.KafkaError | None] = []

    def send() -> None:
        while not is_over.wait(0.05):
            producer.produce("other", b"value", on_delivery=lambda error, _: errors.append(error))
            assert producer.flush(WAIT) == 0

    with ThreadPoolExecutor() as pool:
        sent = pool.submit(send)
        try:
            yield
        finally:
            is_over.set()
        sent.result()
    assert set(errors) == {None}, errors
    assert run(f"proglog read --topic other --server {nodes.all('grpc')}") == "value\n" * len(errors)


def check_mistakes_are_undone_as_the_manual_says() -> None:
    url = new_url()
    # Only a flush uploads, so no cut falls between a mistake and its line in the log.
    flags = "--kafka-addr={kafka}", f"--bucket={url}", "--bucket-interval=1d", "--election-timeout=4s"
    with cluster("proglog", *flags) as nodes, other_topic_in_use(nodes):
        for source, source_url in ("directory", None), ("bucket", url):
            drills = [(mistake, True) for mistake in ("deleted", "recreated", "emptied", "expired")]
            for mistake, fits_twice in *drills, ("recreated", False), ("emptied", False):
                topic = f"{source}-{mistake}-{'replaced' if fits_twice else 'saved'}"
                Path(topic).mkdir()
                with contextlib.chdir(topic):
                    Drill(nodes, topic, source_url).practise(mistake, fits_twice)
