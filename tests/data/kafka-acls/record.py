"""Runs Kafka's script for each case of cases.json, and records there what it has stored. See README.md."""

import json
import shlex
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

SCRIPT, PROGLOG = sys.argv[1:]
CASES = Path(__file__).with_name("cases.json")
LOGIN = """security.protocol=SASL_PLAINTEXT
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="root" password="right";
"""


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


def stored_by(flags: str, folder: Path) -> list[str]:
    """The rules of a new server after the script has run. There are none if it rejects the flags."""

    def run(*words: str, text: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run(words, cwd=folder, input=text, capture_output=True, text=True, timeout=300, check=False)

    (folder / "policy.csv").write_text("p, root, *, admin\n")
    (folder / "login").write_text(LOGIN)
    run(PROGLOG, "users", "add", "root", "--users-file", "users", text="right").check_returncode()
    kafka = free_address()
    serve = f"serve --http-addr 127.0.0.1:0 --grpc-addr 127.0.0.1:0 --kafka-addr {kafka}"
    serve += " --users-file users --acl-policy-file policy.csv --stored-access"
    with subprocess.Popen([PROGLOG, "--quiet", *serve.split()], cwd=folder, stdout=subprocess.PIPE) as server:
        try:
            assert server.stdout and server.stdout.readline()
            added = run(SCRIPT, "--bootstrap-server", kafka, "--command-config", "login", "--add", *shlex.split(flags))
            exported = run(PROGLOG, "acl", "export", "--kafka", kafka, "--kafka-config", "login")
        finally:
            server.kill()
    assert (added.returncode, exported.returncode) in [(0, 0), (1, 5)], (added, exported)
    said = [line for line in (added.stdout + added.stderr).splitlines() if not line.startswith("SLF4J")]
    print(flags, "=>", said[0])
    return ["|".join(json.loads(line).values()) for line in exported.stdout.splitlines()]


cases = json.loads(CASES.read_text())
for case in cases:
    with tempfile.TemporaryDirectory() as folder:
        case["rules"] = stored_by(case["script"], Path(folder))
CASES.write_text(json.dumps(cases, indent=1) + "\n")
