"""Deleting or truncating frees a cluster whose disks are full, and all nodes resume."""

import os
import re
import shutil
from pathlib import Path

from nodes import NAMES, wait_until
from small_disks import MIB, small_disks


def check_equal_disks_are_freed_after_a_leader_change() -> None:
    with small_disks(64, 64, 64) as nodes:
        for n_bytes in 3 * MIB, MIB // 4:
            nodes.append_until_rejected("large", n_bytes)
        leader = nodes.leader()
        nodes.stop(leader, 9)
        nodes.start(leader)
        nodes.succeed("DELETE", "/v1/logs/large")
        nodes.wait_resumed("small")


def check_a_follower_that_has_filled_up_resumes_once_the_records_are_gone() -> None:
    with small_disks(400, 400, 24) as nodes:
        for _ in range(30):
            wait_until("an append", lambda: nodes.append("a", "large", MIB)[0] == 201)
        wait_until("the status names its disk", lambda: "its disk" in nodes.problems())
        nodes.empty("large")
        nodes.wait_resumed("large")
        wait_until("its disk is freed", lambda: nodes.used_percent("c") < 20)


def check_a_leader_whose_entry_fits_on_no_other_disk_gives_way() -> None:
    with small_disks(64, 64, 64) as nodes:
        nodes.store("large", 10)
        leader = nodes.leader()
        for name in NAMES.replace(leader, ""):
            nodes.take_bytes(name, shutil.disk_usage(name).free - 8 * MIB)
        for _ in range(3):
            nodes.append(leader, "large", 6 * MIB)
        nodes.succeed("DELETE", "/v1/logs/large")
        nodes.wait_resumed("small")


def check_a_snapshot_needs_no_more_space_than_the_peers() -> None:
    with small_disks(48, 48, 48) as nodes:
        nodes.store("large", 27)
        late = NAMES.replace(nodes.leader(), "")[0]
        nodes.stop(late)
        nodes.empty("large")
        nodes.store("large", 27)
        nodes.start(late)
        nodes.wait_resumed("large")
        assert "a snapshot was installed" in (nodes.folder / f"{late}.log").read_text()


def check_new_logs_leave_inodes_for_a_deletion() -> None:
    with small_disks(64, 64, 64) as nodes:
        leader = nodes.leader()
        responses = [nodes.call(leader, "PUT", f"/v1/logs/log{number}") for number in range(150)]
        assert b"disk_nearly_full" in responses[-1][1], responses[-1]
        assert all(os.statvfs(name).f_ffree > 0 for name in NAMES)
        for number in range(30):
            nodes.succeed("DELETE", f"/v1/logs/log{number}")
        nodes.wait_resumed("small")


def check_a_follower_without_inodes_for_empty_logs_resumes() -> None:
    with small_disks(64, 64, 64) as nodes:
        short = NAMES.replace(nodes.leader(), "")[0]
        nodes.take_inodes(short, 300)
        for number in range(40):
            nodes.succeed("PUT", f"/v1/logs/log{number}")
        wait_until("the status names the snapshot", lambda: "don't fit on its disk" in nodes.problems())
        for number in range(40):
            nodes.succeed("DELETE", f"/v1/logs/log{number}")
        nodes.wait_resumed("small")


def check_disks_without_an_inode_are_freed() -> None:
    with small_disks(64, 64, 64) as nodes:
        for number in range(20):
            nodes.succeed("PUT", f"/v1/logs/log{number}")
        nodes.wait_caught_up("log19")
        for name in NAMES:
            nodes.take_inodes(name)
        nodes.call(nodes.leader(), "PUT", "/v1/logs/one-too-many")
        for number in range(20):
            nodes.succeed("DELETE", f"/v1/logs/log{number}")
        nodes.wait_resumed("small")


def check_nodes_start_on_completely_full_disks_and_are_freed() -> None:
    with small_disks(64, 64, 64) as nodes:
        nodes.store("large", 10)
        for name in NAMES:
            nodes.stop(name)
            nodes.take_bytes(name)
        for name in NAMES:
            nodes.start(name)
        nodes.empty("large")
        nodes.wait_resumed("large")

        # Without its ballast a node can't start, and says so.
        nodes.stop("a")
        shutil.rmtree("a/raft/ballast")
        nodes.take_bytes("a")
        nodes.start("a")
        assert nodes.processes["a"].wait(60) != 0
        assert "disk full" in (nodes.folder / "a.log").read_text().splitlines()[-2].lower()


def check_a_repair_that_lacks_space_says_how_much_to_free() -> None:
    with small_disks(64, 64, 64) as nodes:
        nodes.store("large", 3)
        name = NAMES.replace(nodes.leader(), "")[0]
        nodes.take_bytes(name, shutil.disk_usage(name).free - MIB // 2)
        with open(next(Path(name, "logs").glob("large@*")) / "0.store", "r+b") as store:
            store.seek(100)
            store.write(b"damage")
        nodes.call(name, "GET", "/v1/logs/large/records/0")
        advice = re.compile(r"beside the damaged one; free (\d+) MiB")
        wait_until("the status says how much to free", lambda: advice.search(nodes.problems()))
        n_mib = int(advice.findall(nodes.problems())[0])
        assert n_mib < 16, f"{n_mib} MiB for a segment of 2 MiB"
        other = Path(name, "other-data")
        os.truncate(other, other.stat().st_size - n_mib * MIB)
        wait_until("the segment is repaired", lambda: "repaired a damaged" in Path(f"{name}.log").read_text())
