"""A gRPC client of a cluster that survives the loss of a node. docs/grpc.md says how to generate `log.v1`.

`append` appends the lines of standard input; `read` prints all records and waits for more.
"""

import sys
import time
from collections.abc import Iterator

import grpc
from google.protobuf.message import Message
from log.v1 import log_pb2 as pb
from log.v1 import log_pb2_grpc as rpc

SERVERS = "ipv4:127.0.0.1:8400,127.0.0.1:8410,127.0.0.1:8420"
OPTIONS = {
    "grpc.service_config": '{"loadBalancingConfig": [{"round_robin": {}}]}',  # a retry goes to another node
    "grpc.default_authority": "proglog",  # by default the whole list, which servers reject
    "grpc.keepalive_time_ms": 10_000,  # these four detect a dead host
    "grpc.keepalive_timeout_ms": 10_000,
    "grpc.http2.ping_timeout_ms": 10_000,
    "grpc.http2.max_pings_without_data": 0,
}
RETRYABLE = grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.UNKNOWN, grpc.StatusCode.DEADLINE_EXCEEDED

log = rpc.LogStub(grpc.insecure_channel(SERVERS, list(OPTIONS.items())))


def call(method: grpc.UnaryUnaryMultiCallable, request: Message) -> Message:
    while True:
        try:
            return method(request, timeout=15, wait_for_ready=True)
        except grpc.RpcError as error:
            if error.code() not in RETRYABLE:
                raise
            time.sleep(0.1)


def append(value: bytes, offset: int) -> int:
    """Appends a record at this offset or, if others append, too, at a later one. Returns its offset."""
    while True:
        request = pb.ProduceRequest(record=pb.Record(value=value), expected_offset=offset)
        try:
            return call(log.Produce, request).offset
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.FAILED_PRECONDITION:
                raise
        # The offset is taken: by this record, if a response was lost, or by that of another client.
        if call(log.Consume, pb.ConsumeRequest(offset=offset)).record.value == value:
            return offset
        offset += 1


def read(offset: int) -> Iterator[pb.Record]:
    """Returns the records from this offset on, and waits for more."""
    while True:
        try:
            for message in log.ConsumeBatch(pb.ConsumeBatchRequest(offset=offset, follow=True), wait_for_ready=True):
                for record in message.records:
                    yield record
                    offset = record.offset + 1
        except grpc.RpcError as error:
            if error.code() not in RETRYABLE:
                raise
            time.sleep(0.1)


if sys.argv[1] == "append":
    next_offset = call(log.GetLog, pb.GetLogRequest()).next_offset
    for line in sys.stdin:
        next_offset = append(line.rstrip("\n").encode(), next_offset) + 1
else:
    for record in read(0):
        print(record.value.decode(), flush=True)
