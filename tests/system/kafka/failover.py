"""Stock clients while the leader is killed every 5 seconds, or hands over."""

import contextlib
import os
import threading
from concurrent.futures import Future, ThreadPoolExecutor, wait

import confluent_kafka as ck
import kafka
from broker import (
    NODE_FLAGS,
    ROOT,
    WAIT,
    WITH_NODE_MODULES,
    admin_client,
    consumer,
    kill_leader,
    result,
    settings,
    transactional_producer,
)
from confluent_kafka.admin import AdminClient, NewTopic
from nodes import Nodes, cluster, wait_until
from programs import run

N_PARTITIONS = 2
N_KILLS = int(os.environ.get("PROGLOG_KILLS", 4))


def produce_until(stop: threading.Event, brokers: str) -> list[int]:
    """Each record has the offset that it should get. Small batches keep five requests in flight."""
    small = {"enable_idempotence": True, "batch_num_messages": 2, "linger_ms": 0}
    producer, counts, wrong = ck.Producer(settings({"bootstrap_servers": brokers, **small})), [0] * N_PARTITIONS, []

    def report(error: ck.KafkaError | None, message: ck.Message) -> None:
        if error or message.offset() != int(message.value()):
            wrong.append((error, message.offset(), message.value()))

    while not stop.is_set() and not wrong:
        for partition in range(N_PARTITIONS):
            producer.produce("orders", b"%d" % counts[partition], partition=partition, on_delivery=report)
            counts[partition] += 1
        while len(producer) > 100 and not stop.is_set() and not wrong:
            producer.poll(0.01)
    assert not wrong and producer.flush(WAIT) == 0 and not wrong, f"NOT STORED ONCE: {wrong[:3]}"
    return counts


def consume_until(stop: threading.Event, brokers: str, seen: list[list[int]], members: set[int]) -> None:
    def assigned(member: ck.Consumer, partitions: list[ck.TopicPartition]) -> None:
        (members.add if len(partitions) == 1 else members.discard)(id(member))

    with consumer("mailer", bootstrap_servers=brokers) as member:
        member.subscribe(["orders"], on_assign=assigned)
        while not stop.is_set():
            for message in member.consume(1000, 0.1):
                assert not message.error(), message.error()
                seen[message.partition()].append(int(message.value()))


def kill_leaders(nodes: Nodes, producer: Future[list[int]]) -> None:
    for _ in range(N_KILLS):
        if wait([producer], timeout=5).done:
            return
        kill_leader(nodes, NODE_FLAGS)


def check_failover() -> None:
    produced, consumed = threading.Event(), threading.Event()
    seen, members = [[] for _ in range(N_PARTITIONS)], set()
    with cluster("proglog", *NODE_FLAGS) as nodes, ThreadPoolExecutor() as pool:
        brokers = nodes.all("kafka")
        admin = admin_client(bootstrap_servers=brokers)
        result(admin.create_topics([NewTopic("orders", N_PARTITIONS)]))
        consumers = [pool.submit(consume_until, consumed, brokers, seen, members) for _ in range(2)]
        try:
            wait_until("two members share the topic", lambda: len(members) == 2)
            producer = pool.submit(produce_until, produced, brokers)
            kill_leaders(nodes, producer)
            produced.set()
            expected = [list(range(count)) for count in producer.result()]
            has_all = lambda: [each[-1:] for each in seen] == [each[-1:] for each in expected]  # noqa: E731
            wait_until("all is consumed", lambda: has_all() or any(each.done() for each in consumers))
        finally:
            produced.set()
            consumed.set()
        assert [each.result() for each in consumers] and seen == expected, "NOT CONSUMED ONCE"
        for log, numbers in zip(["orders~0", "orders~1"], expected, strict=True):
            stored = run(f"proglog --log {log} read --server {nodes.all('grpc')}")
            assert list(map(int, stored.split())) == numbers, "NOT STORED ONCE"
    print(f"{N_KILLS} leaders killed, {sum(map(len, expected))} records: 0 lost, 0 wrong")


def check_transactions_and_admin_clients_go_on_while_the_former_leader_is_down() -> None:
    with cluster("proglog", "--kafka-addr={kafka}", "--election-timeout=2s") as nodes:
        brokers = nodes.all("kafka")
        copier, idler = (transactional_producer(name, bootstrap_servers=brokers) for name in ("copier", "idler"))
        with consumer("copiers", bootstrap_servers=brokers) as member:
            group = member.consumer_group_metadata()
        committed = []

        def commit(producer: ck.Producer) -> None:
            producer.begin_transaction()
            if producer is copier:
                producer.produce("orders", b"result")
                producer.flush(WAIT)
            producer.send_offsets_to_transaction([ck.TopicPartition("orders", 0, 1)], group, WAIT)
            producer.commit_transaction(WAIT)
            committed.append(producer)

        def check_group(client: AdminClient) -> None:
            offsets = result(client.list_consumer_group_offsets([ck.ConsumerGroupTopicPartitions("copiers")]))
            assert [each.offset for each in offsets.topic_partitions] == [1]
            assert result(client.describe_consumer_groups(["copiers"])).state.name == "EMPTY"

        commit(copier)
        commit(idler)
        admin = admin_client(bootstrap_servers=brokers)
        admin.list_topics("orders", timeout=WAIT)
        check_group(admin)
        nodes.stop(nodes.leader(), 9)
        leader = nodes.address(nodes.leader(), "kafka")

        def n_in_sync(client: ck.Producer | AdminClient) -> int:
            return len(client.list_topics(timeout=WAIT).topics["orders"].partitions[0].isrs)

        for client in admin, copier, idler:
            wait_until("the client hears of the failure", lambda client=client: n_in_sync(client) == 2)
        for producer in copier, idler:
            # The call that hangs would ignore its timeout.
            threading.Thread(target=commit, args=[producer], daemon=True).start()
        wait_until("the workers commit again", lambda: len(committed) == 4)

        for client in admin, admin_client(bootstrap_servers=leader):
            client.list_topics("orders", timeout=WAIT)
            listed = client.list_consumer_groups(request_timeout=WAIT).result()
            # Each follower closes a connection from before the election, so that no listing is wrongly empty.
            for _ in range(2):
                if listed.errors:
                    listed = client.list_consumer_groups(request_timeout=WAIT).result()
            assert ([each.group_id for each in listed.valid], listed.errors) == (["copiers"], []), listed.errors
            check_group(client)
        with contextlib.closing(kafka.KafkaAdminClient(bootstrap_servers=leader)) as other:
            assert "copiers" in str(other.list_groups())


def check_kafkajs_commits_after_a_handover() -> None:
    with cluster("proglog", "--kafka-addr={kafka}", "--election-timeout=4s") as nodes:
        servers = nodes.all("grpc")
        run(f"{WITH_NODE_MODULES} node {ROOT}/tests/system/kafka/kafkajs_handover.cjs {nodes.all('kafka')} {servers}")
        assert run(f"proglog --log orders read --server {servers}").split() == list("abcabc")
