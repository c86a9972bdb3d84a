"""MinIO in the place of SeaweedFS, on loopback with the writer's made-up keys. `.ci/install minio` installs it."""

import os
import subprocess
from pathlib import Path

from nodes import wait_until
from seaweed import KEYS, Seaweed

MINIO = Path(__file__).resolve().parents[3] / "target/minio/bin/minio"


class Minio(Seaweed):
    def start(self) -> None:
        key, secret = KEYS["writer"]
        variables = {"PATH": os.environ["PATH"], "HOME": str(self.folder)}
        variables |= {"MINIO_ROOT_USER": key, "MINIO_ROOT_PASSWORD": secret}
        # MinIO would otherwise open a second port, and ask the internet for updates.
        variables |= {"MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
        command = [MINIO, "server", "--quiet", "--address", self.address, self.folder / "objects"]
        with open(self.folder / "server.log", "ab") as log:
            self.process = subprocess.Popen(command, env=variables, stdout=log, stderr=log)
        wait_until("MinIO stores an object", self._is_ready)
