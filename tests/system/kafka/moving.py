"""The commands of docs/moving.md and docs/mirrormaker.md, as printed, with a server in the place of Kafka.

`tests/system/manual/run` compares the output of the usual case.
"""

import re
import signal
from pathlib import Path

import confluent_kafka as ck
from broker import ROOT, admin_client, consume, consumer, produce, result, server, take
from confluent_kafka.admin import NewTopic
from nodes import Nodes, wait_until
from passwords import add_user
from programs import KAFKA, background, is_ready, run

HTTP, GRPC, NEW = (Nodes(Path()).address("b", protocol) for protocol in ("http", "grpc", "kafka"))
N_RECORDS = 10


def commands(heading: str, page: str = "moving.md") -> list[str]:
    """The commands of a section, with the addresses of this check."""
    section = (ROOT / "docs" / page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    section = re.sub(r"127\.0\.0\.1:909[23]", NEW, section.replace("\\\n", "")).replace("kafka-1:9092", KAFKA)
    found = re.findall(r"^ {4,}(?:\$ )?(proglog .*?)(?: &)?$", section, re.M)
    return [f"env PROGLOG_HTTP_ADDR={HTTP} PROGLOG_GRPC_ADDR={GRPC} {command}" for command in found]


def expect_unread_records(serve: str, offsets: range) -> None:
    with background(f"{serve} >>served 2>&1") as process:
        wait_until("the copy is served", lambda: is_ready(HTTP))
        with consumer("mailer", bootstrap_servers=NEW, enable_auto_commit=False) as member:
            member.subscribe(["orders"])
            assert [message.offset() for message in take(member, len(offsets))] == list(offsets)
    assert process.returncode == 0


def fill() -> None:
    produce("orders", [{"value": f"refund {n}" if n == 7 else "order"} for n in range(N_RECORDS)])
    consume("orders", 4, "mailer")


def check_manual_of_a_trial_move() -> None:
    first = commands("Cut over")[0]
    *offline, serve = commands("Try it first")
    with server():
        fill()
        assert "orders: 10 records copied" in run(first)
    assert "refund 7\n" in [run(command) for command in offline]
    expect_unread_records(serve, range(4, N_RECORDS))


def check_manual_of_a_cut_over() -> None:
    follow, final, serve = commands("Cut over")[1:4]
    (init,) = commands("Move to a cluster")
    with server():
        fill()
        with background(f"{follow} >followed") as process:
            produce("orders", [{"value": b"late"}])
            wait_until("it is copied", lambda: "next offset 11" in run("cat followed || true"))
            process.send_signal(signal.SIGINT)
            assert process.wait() == 0
        consume("orders", 2, "mailer")
        run(final)
    expect_unread_records(serve, range(6, N_RECORDS + 1))
    run(init)


def check_manual_of_a_move_of_users_and_rules() -> None:
    serve = commands("Cut over")[3]
    export, import_rules, add_alice = commands("Move the rules from Kafka", "stored-access.md")
    login = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n"
    login += "sasl.username={0}\nsasl.password={0}-secret\n"
    files = {"kafka.properties": login.format("root"), "root.properties": login.format("root")}
    files |= {"alice.conf": login.format("alice"), "alice.password": "alice-secret", "policy": "p, root, *, admin\n"}
    for name, text in files.items():
        Path(name).write_text(text)
        Path(name).chmod(0o600)
    add_user("root", "root-secret")
    flags = "--users-file users --acl-policy-file policy --stored-access --insecure"

    with server(flags), background(f"{serve} {flags} >served 2>&1"):
        run(f"proglog acl add alice --producer --topic orders --kafka {KAFKA} --kafka-config kafka.properties")
        wait_until("the new server runs", lambda: is_ready(HTTP))
        for command in export, import_rules, add_alice:
            run(command)
        run(f"kcat -b {NEW} -F alice.conf -P -t orders", "tea\n")
        run(f"! kcat -b {NEW} -F alice.conf -C -t orders -e")


def check_manual_of_a_move_of_one_topic() -> None:
    serve = commands("Try it first")[-1]
    with server(), background(f"{serve} >served 2>&1"):
        fill()
        wait_until("the new server runs", lambda: is_ready(HTTP))
        for command in commands("Topic by topic"):
            run(command.replace("log-a:8400", GRPC))
    expect_unread_records(serve, range(4, N_RECORDS))


def check_manual_of_a_trimmed_repartition_topic() -> None:
    topic = "counts-words-repartition"
    (accept_loss,), final = commands("Kafka Streams"), commands("Cut over")[2]
    with server():
        admin = admin_client()
        result(admin.create_topics([NewTopic(topic, 1, config={"segment.bytes": "1024"})]))
        run(final)
        produce(topic, [{"value": b"x" * 1000}] * N_RECORDS, batch_num_messages=1)
        result(admin.delete_records([ck.TopicPartition(topic, 0, 5)]))
        assert "backup_gap" in run(f"! {final} --output json 2>&1")
        run(accept_loss)
        run(final)


def check_manual_of_a_server_for_mirror_maker() -> None:
    (serve,) = commands("Mirror Kafka into a server", "mirrormaker.md")
    with background(f"{serve} >served 2>&1"):
        wait_until("it serves", lambda: is_ready(HTTP))
        assert "Unknown topic" in run(f"kcat -L -b {NEW} -t orders -m 60 -X allow.auto.create.topics=true")
