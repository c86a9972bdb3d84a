"""Builds librdkafka from the source in the crate rdkafka-sys, and runs those of its tests that need only a broker."""

import json
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from broker import ROOT, server
from programs import KAFKA

SOURCE = ROOT / "target/librdkafka"
TESTS = """
    1 2 3 5 7 8 11 12 13 14 15 17 20 21 22 26 29 30 33 35 36 38 40 41 42 44 48 50 51 54 56 57 59 60 61 63 65 67 69 70
    73 83 85 89 90 91 92 93 99 112 118 130
"""
# The parts of test 81 that manage ACL rules and users, or list the caller's operations on the cluster.
ACCESS_PARTS = ["CreateAcls", "DescribeAcls", "DeleteAcls", "UserScramCredentials", "DescribeCluster"]


def build() -> Path:
    """Also builds the load generator for benches/peers."""
    if (SOURCE / "tests/test-runner").exists():
        return SOURCE
    with tempfile.TemporaryDirectory() as folder:
        package = '[package]\nname = "source"\nedition = "2024"\n[lib]\npath = "Cargo.toml"\n'
        Path(folder, "Cargo.toml").write_text(f'{package}[dependencies]\nrdkafka-sys = "=4.11.1"\n')
        metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--format-version=1"], cwd=folder))
    (manifest,) = (each["manifest_path"] for each in metadata["packages"] if each["name"] == "rdkafka-sys")
    shutil.rmtree(SOURCE, ignore_errors=True)
    shutil.copytree(Path(manifest).parent / "librdkafka", SOURCE)
    configure = "./configure --disable-curl --disable-gssapi --disable-ssl --disable-debug-symbols"
    make = "make -j2 libs && make -C examples rdkafka_performance"
    make += " && echo 'CPPFLAGS += -O0' >>Makefile.config && make -j2 -C tests build"
    built = subprocess.run(f"{configure} && {make}", shell=True, cwd=SOURCE, capture_output=True, text=True)
    assert built.returncode == 0, built.stderr[-3000:]
    return SOURCE


def passes(source: Path, name: str, part: str = "", version: str = "2.4.0") -> bool:
    """Runs a test, or only its parts whose names contain `part`."""
    settings = {"TESTS": name, "TEST_KAFKA_VERSION": version, "RDKAFKA_TEST_CONF": os.path.abspath("test.conf")}
    settings["LD_LIBRARY_PATH"] = f"{source}/src:{source}/src-cpp"
    if part:
        settings["SUBTESTS"] = part
    command = ["./test-runner", "-Q", "-E", "-L", "-p1"]
    done = subprocess.run(command, cwd=source / "tests", env=os.environ | settings, capture_output=True, timeout=600)
    said = (done.stdout + done.stderr).decode(errors="replace")
    # The runner says "ALL TESTS PASSED" also if it has skipped the test, or has none of this number.
    if done.returncode or not re.search(rf"{part}.*: PASS" if part else rf"Test {name}_\w+ PASSED", said):
        print(name, part, "failed:", said[-2500:], flush=True)
        return False
    return True


def check_librdkafka() -> None:
    source = build()
    Path("test.conf").write_text(f"bootstrap.servers={KAFKA}\n")
    names = [f"{int(number):04}" for number in os.environ.get("TESTS", TESTS).split()]
    with server("--kafka-partitions 4"):
        failed = [name for name in names if not passes(source, name)]

    Path("users").touch(0o600)
    Path("policy.csv").write_text("p, system:anonymous, *, admin\n")
    with server("--users-file users --acl-policy-file policy.csv --stored-access --kafka-security plaintext"):
        failed += [part for part in ACCESS_PARTS if not passes(source, "0081", part, "2.7.0")]
    n_tests = len(names) + len(ACCESS_PARTS)
    print(f"librdkafka: {n_tests - len(failed)} of {n_tests} passed")
    assert not failed, failed
