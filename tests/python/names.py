"""Clients and peers connect by name, with and without TLS, despite a slow name server and some dead addresses.

usage: unshare --net --mount python3 names.py PROGLOG, in an empty directory. It replaces the namespace's resolver.
"""

import socket
import subprocess
import sys
import threading
import time
from contextlib import ExitStack
from pathlib import Path

PROGLOG = sys.argv[1]
OFF, HUNG, WELL = "127.0.0.2", "127.0.0.3", "127.0.0.4"
# Longer than a client (5 s) or a peer (3 s) has for connecting.
SLOW_SECONDS = 5.5
PORTS = {False: 8400, True: 8410}
PEER_PORTS = {False: (8401, 8402), True: (8411, 8412)}


def serve_names(server: socket.socket) -> None:
    """Gives every name the three addresses; late, if it begins with `slow`."""
    while True:
        query, client = server.recvfrom(512)
        question = query[12 : query.index(0, 12) + 5]
        addresses = [OFF, HUNG, WELL] if question[-4:-2] == b"\0\1" else []
        if b"peer" in question:
            # A peer's name leads to one process.
            addresses = [address for address in addresses if address != HUNG]
        head = query[:2] + b"\x81\x80\0\1" + len(addresses).to_bytes(2, "big") + bytes(4)
        records = b"".join(b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4" + socket.inet_aton(address) for address in addresses)
        delay = SLOW_SECONDS if b"slow" in question else 0
        threading.Timer(delay, server.sendto, (head + question + records, client)).start()


def own_resolver() -> None:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    files = {"resolv.conf": "nameserver 127.0.0.1\noptions timeout:20\n", "nsswitch.conf": "hosts: dns\n"}
    for name, text in files.items():
        Path(name).write_text(text)
        subprocess.run(["mount", "--bind", name, f"/etc/{name}"], check=True)
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind(("127.0.0.1", 53))
    threading.Thread(target=serve_names, args=(server,), daemon=True).start()


def block(port: int, held: ExitStack) -> None:
    """A full queue drops new connections, as a machine does that is off. One that isn't read is a hung process."""
    held.enter_context(socket.create_server((HUNG, port)))
    held.enter_context(socket.create_server((OFF, port), backlog=0))
    for _ in range(4):
        filler = held.enter_context(socket.socket())
        filler.setblocking(False)
        filler.connect_ex((OFF, port))


def start(held: ExitStack, *args: str) -> subprocess.Popen[str]:
    process = held.enter_context(subprocess.Popen([PROGLOG, *args], stdout=subprocess.DEVNULL, text=True))
    held.callback(process.kill)
    return process


def start_cluster(held: ExitStack, has_tls: bool) -> None:
    nodes = {f"n{port}": port for port in PEER_PORTS[has_tls]}
    initial = ",".join(f"{name}=slow-peer.test:{port}" for name, port in nodes.items())
    tls = "--tls-cert certs/server.pem --tls-key certs/server-key.pem --peer-tls-ca certs/ca.pem"
    tls += " --peer-tls-cert certs/peer.pem --peer-tls-key certs/peer-key.pem"
    for (name, port), grpc_port in zip(nodes.items(), (PORTS[has_tls], 0), strict=True):
        block(port, held)
        flags = f"serve -d {name} --node-name {name} --initial-nodes {initial} --peer-addr {WELL}:{port}"
        flags += f" --grpc-addr {WELL}:{grpc_port} --http-addr {WELL}:0 {tls if has_tls else '--insecure'}"
        start(held, *flags.split())
    block(PORTS[has_tls], held)


def info(host: str, has_tls: bool) -> list[str]:
    return ["info", "--server", f"{host}:{PORTS[has_tls]}", *(["--tls-ca", "certs/ca.pem"] if has_tls else [])]


def main(held: ExitStack) -> None:
    own_resolver()
    for command in "init", "server --name log.test --name slow.test", "server --peer --cn peer --name slow-peer.test":
        subprocess.run([PROGLOG, "certs", *command.split()], check=True, capture_output=True)
    for has_tls in PORTS:
        start_cluster(held, has_tls)
    # These take a leader, so the peers have connected.
    waiting = [start(held, *info("slow.test", has_tls), "--retry-for", "60s") for has_tls in PORTS]
    assert [client.wait(90) for client in waiting] == [0, 0]
    for has_tls in PORTS:
        began = time.monotonic()
        subprocess.run([PROGLOG, *info("log.test", has_tls)], check=True, stdout=subprocess.DEVNULL)
        seconds = time.monotonic() - began
        print(f"TLS {has_tls}: {seconds:.2f} s")
        assert seconds < 4, "it has waited for an address until its deadline"


with ExitStack() as stack:
    main(stack)
