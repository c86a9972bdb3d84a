"""As much of Kafka's protocol as benchmarks need to send requests of their own."""

import socket
from struct import pack, unpack_from

TIMEOUT_SECONDS = 120


def string(text: str) -> bytes:
    return pack(">h", len(text)) + text.encode()


def sized(data: bytes) -> bytes:
    return pack(">i", len(data)) + data


def array(items: list[bytes]) -> bytes:
    return pack(">i", len(items)) + b"".join(items)


def crc_of_byte(crc: int) -> int:
    for _ in range(8):
        crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc


CRC_TABLE = [crc_of_byte(byte) for byte in range(256)]


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc = crc >> 8 ^ CRC_TABLE[crc & 0xFF ^ byte]
    return crc ^ 0xFFFFFFFF


def batch_of_one(producer: int = -1, sequence: int = -1, is_transactional: bool = False) -> bytes:
    """A batch with one short record. With a producer's id, it is idempotent, in epoch 0."""
    header = pack(">hiqqqhii", 0x10 * is_transactional, 0, 1, 1, producer, min(producer, 0), sequence, 1)
    body = header + b"\x0e\0\0\0\x01\x02x\0"
    return sized(pack(">qiibI", 0, len(body) + 9, -1, 2, crc32c(body)) + body)


def partition_0(topic: str, rest: bytes = b"") -> bytes:
    return array([string(topic) + array([pack(">i", 0) + rest])])


def request(api: int, version: int, body: bytes) -> bytes:
    return sized(pack(">hhi", api, version, 1) + string("bench") + body)


class Connection:
    def __init__(self, address: str) -> None:
        host, port = address.split(":")
        self.socket = socket.create_connection((host, int(port)), TIMEOUT_SECONDS)
        self.responses = self.socket.makefile("rb")

    def receive(self) -> bytes:
        """The next response, without its header."""
        (n_bytes,) = unpack_from(">i", self.responses.read(4))
        return self.responses.read(n_bytes)[4:]

    def call(self, api: int, version: int, body: bytes) -> bytes:
        self.socket.sendall(request(api, version, body))
        return self.receive()
