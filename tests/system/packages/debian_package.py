"""The Debian package in a root that debootstrap has made. No systemd runs there, so the check starts the server."""

import os
import shlex
from pathlib import Path

from programs import run

# Runs the service as its unit does, and the command in `$@` against it.
WITH_SERVICE = """\
set -e
install -d -m 700 -o proglog -g proglog /var/lib/proglog
serve=$(sed -n 's/^ExecStart=//p' /lib/systemd/system/proglog.service)
setpriv --reuid proglog --regid proglog --clear-groups $serve >&2 &
trap "kill $!; wait $!" EXIT
"$@" --server 127.0.0.1 --retry-for 1m
"""

FILES = [
    "usr/bin/proglog",
    "etc/proglog/proglog.toml",
    "lib/systemd/system/proglog.service",
    "lib/systemd/system/proglog-backup.service",
    "lib/systemd/system/proglog-backup.timer",
    "lib/systemd/system/proglog-standby.service",
    "usr/share/man/man1/proglog.1.gz",
    "usr/share/man/man1/proglog-dev.1.gz",
    "usr/share/bash-completion/completions/proglog",
    "usr/share/zsh/vendor-completions/_proglog",
    "usr/share/fish/vendor_completions.d/proglog.fish",
    "usr/share/doc/proglog/CHANGELOG.md",
    "usr/share/doc/proglog/benches/README.md",
    "usr/share/doc/proglog/deploy/cluster.toml",
    "usr/share/doc/proglog/docs/internals/format.md",
    "usr/share/doc/proglog/licenses/crates.txt",
]


def inside(line: str) -> str:
    """Runs a line of the shell in the root, with its own network and processes."""
    start = "ip link set lo up && exec chroot root env -i PATH=/usr/sbin:/usr/bin sh -ec " + shlex.quote(line)
    return run(f"unshare --net --pid --fork --mount-proc=root/proc sh -c {shlex.quote(start)}")


def records() -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in Path("root/var/lib/proglog").rglob("*") if path.is_file()}


def check_debian() -> None:
    package = os.environ["PROGLOG_DEB"]
    run(f"lintian --fail-on error {package}")
    run("debootstrap --variant=minbase --include=systemd,procps bookworm root")
    Path("root/with-service").write_text(WITH_SERVICE)
    run(f"cp {package} root/new.deb")
    # No earlier release has a package, so the one to upgrade from is this one with a lower revision.
    run(f"dpkg-deb --raw-extract {package} old && sed -i '/^Version:/s/-1$/-0/' old/DEBIAN/control")
    run("dpkg-deb --build -Znone old root/old.deb")

    inside("apt-get install --yes --no-install-recommends ./old.deb")
    assert not [name for name in FILES if not Path("root", name).is_file()]
    assert inside("systemctl is-enabled proglog proglog-backup.timer") == "enabled\ndisabled\n"
    assert inside("systemd-analyze verify --man=no proglog.service proglog-backup.timer 2>&1") == ""
    inside("echo tea | sh with-service proglog append")
    inside("echo '# edited' >>/etc/proglog/proglog.toml")

    inside("apt-get install --yes --no-install-recommends ./new.deb")
    assert inside("dpkg-query --show proglog").endswith("-1\n")
    assert Path("root/etc/proglog/proglog.toml").read_text().endswith("# edited\n")
    assert inside("sh with-service proglog read") == "tea\n"

    before = records()
    inside("apt-get remove --yes proglog")
    assert records() == before
    inside("apt-get purge --yes proglog")
    assert records() == before
    assert not [name for name in FILES if Path("root", name).exists()]

    inside("apt-get install --yes --no-install-recommends ./new.deb")
    assert inside("sh with-service proglog read") == "tea\n"
