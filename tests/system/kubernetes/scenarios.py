"""What operators do with the chart, mostly by the commands of docs/kubernetes.md. Runs on the node of `one-node`.

Arguments: a new working directory, then nothing, `all`, or names of scenarios.
Each scenario starts and ends with three ready nodes.
"""

import atexit
import contextlib
import json
import os
import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Iterator
from pathlib import Path

import placement
from clients import TEST_RECORD, Clients
from manual import ROOT, blocks, example, expect_failure, port_forward, run, run_and_compare, wait_until
from pods import Pods

sys.path.append(str(ROOT / "tests/python"))
import seaweed  # noqa: E402

# Bounds while one node at a time stops. A leadership transfer takes under a second, an election a few.
LONGEST_PAUSE_SECONDS = 15
# A running pod may fail a probe, which comes every second, while another one is down.
LONGEST_OVERLAP_SECONDS = 4
# From the end of `cluster remove` until the pod is unready. The probe runs every second.
UNREADY_SECONDS = 3

UPGRADE = "helm upgrade proglog deploy/helm/proglog -f log.yaml"
RECOVERY = "Disaster recovery: quorum lost"
# The address at which pods reach the node of `one-node`.
NODE = "10.244.0.1"


class Scenarios:
    def __init__(self) -> None:
        self.pods, self.clients = Pods("proglog"), Clients()
        self._values: dict[str, str] = {}
        # The manual's `export` line, once the log needs credentials.
        self._credentials = ""

    def set_values(self, text: str) -> None:
        """Adds or replaces lines of log.yaml."""
        self._values |= {line.partition(":")[0]: line for line in text.splitlines()}
        Path("log.yaml").write_text("\n".join(self._values.values()))

    def expect_voters(self, count: int, asked: str = "proglog-0") -> None:
        command = f"proglog --output json cluster status --server {self.pods.by_name[asked].address}:8400"
        status = json.loads(run(self._credentials + command))
        voters = sorted(node["name"] for node in status["servers"] if node["role"] != "learner")
        assert voters == [f"proglog-{index}" for index in range(count)] and len(status["servers"]) == count, status

    def verify(self) -> str:
        n_read = self.clients.verify([pod.address or "" for pod in self.pods.by_name.values()])
        return (
            f"{len(self.clients.acknowledged)} records acknowledged, {n_read} read from each of "
            f"{len(self.pods.by_name)} nodes, {len(self.clients.unknown)} unknown, {self.clients.n_rejected} rejected"
        )

    @contextlib.contextmanager
    def available_throughout(self) -> Iterator[None]:
        """Appends during the block, in which only one pod at a time may be down."""
        with self.clients.load():
            self.pods.fewest_running = 3
            begun = time.monotonic()
            yield
        assert self.pods.fewest_running == 2, f"at one point {self.pods.fewest_running} pods were running"
        overlap = self.pods.seconds_below(2, begun)
        assert overlap < LONGEST_OVERLAP_SECONDS, f"two pods were unready for {overlap:.1f} s"
        pause = self.clients.longest_pause
        assert pause < LONGEST_PAUSE_SECONDS, f"nothing was acknowledged for {pause:.1f} s"
        print(f"    longest pause {pause:.1f} s, two pods unready for {overlap:.1f} s")

    def install(self) -> None:
        self.set_values(blocks("Install")[1])
        expect_failure("helm install proglog deploy/helm/proglog", "set `insecure: true`")
        assert "appended 1 record at offset 0 (fsync)" in run(blocks("Install")[2])
        run_and_compare("Connect", 1)
        with self.clients.load():
            self.pods.wait_ready(3)

    def rolling_upgrade(self) -> None:
        old = self.pods.uids()
        self.set_values("settings: {retain-age: 30d, segment-bytes: 64KiB}")
        with self.available_throughout():
            run(blocks("Rolling upgrade")[0])
            self.pods.wait_ready(3, old)

    def from_release(self) -> None:
        """Installs the chart and the image of the last release on new volumes, and upgrades them."""
        run("".join(blocks("Uninstall")))
        self.clients = Clients()
        commit = (ROOT / ".ci/releases").read_text().split()[-1]
        run(f"mkdir old; git -C {ROOT} archive {commit} deploy/helm | tar -x -C old")
        self._values = {}
        self.set_values("storage: {size: 20Gi}")
        run("helm install proglog old/deploy/helm/proglog -f log.yaml --wait")
        self.pods.wait_ready(3)
        old = self.pods.uids()

        # The old values alone change no pod.
        expect_failure(UPGRADE, "set `insecure: true`")
        expect_failure(f"{UPGRADE} --set insecure=true", "set `podAntiAffinity: preferred`")
        assert self.pods.uids() == old, "pods were restarted"

        self.set_values(blocks("Upgrading the Helm chart")[0])
        with self.available_throughout():
            run(blocks("Rolling upgrade")[0])
            self.pods.wait_ready(3, old)
        assert self.clients.longest_pause < 10
        run(f"proglog logs create orders --server {self.pods.by_name['proglog-0'].address}:8400")

    def lost_volume(self) -> None:
        volume = "kubectl get pvc data-proglog-1 -o jsonpath='{.spec.volumeName}'"
        lost, old = run(volume), {self.pods.by_name["proglog-1"].uid}
        with self.available_throughout():
            run(blocks("Replace a lost volume")[0])
            self.pods.wait_ready(3, old)
            assert run(volume) != lost
            # Ready must mean that the disruption budget can rely on its vote.
            self.expect_voters(3, asked="proglog-1")

    def tls(self) -> None:
        """Turns on TLS, tokens and an ACL, by a new installation on the old volumes."""
        # The later blocks are about passwords and Kafka's listeners.
        *secrets, values, credentials = blocks("TLS and authentication")[:5]
        run("".join(secrets))
        Path("policy.csv").write_text("".join(f"p, me, *, {action}\n" for action in ("produce", "consume", "admin")))
        run("kubectl create secret generic log-policy --from-file=policy.csv")
        self.set_values(values.replace("log-tokens", "log-tokens, policySecret: log-policy"))
        expect_failure(UPGRADE, "peerTls: nodes with and without it")
        old = self.pods.uids()
        run(blocks("Uninstall")[0])
        assert "appended 1 record" in run(blocks("Install")[2])
        self._credentials = credentials
        self.clients.authenticate("tls/ca.pem", Path("token").read_text().strip())
        assert TEST_RECORD in run(credentials + blocks("Connect")[1])
        expect_failure("helm upgrade proglog deploy/helm/proglog --set replicas=5", "pass all your values again")
        with self.clients.load():
            self.pods.wait_ready(3, old)

    def failed_test(self) -> None:
        """`helm test --logs` shows why it failed."""
        run(f"{UPGRADE} --set test.tokenSecret=missing")
        expect_failure("helm test proglog --logs", "/token/token")
        run(UPGRADE)

    def drain(self) -> None:
        """Drains all pods at once: the disruption budget lets one go at a time."""
        old = self.pods.uids()
        command = ["kubectl", "drain", "node", "--pod-selector", "app.kubernetes.io/name=proglog", "--timeout", "5m"]
        with self.available_throughout():
            drain = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
            # The only Kubernetes node is cordoned, so the first pod can't come back and the others must stay.
            wait_until("a pod is evicted", lambda: any(pod.is_unschedulable for pod in self.pods.by_name.values()))
            run("kubectl uncordon node")
            _, errors = drain.communicate()
            assert drain.returncode == 0 and "disruption budget" in errors, errors
            self.pods.wait_ready(3, old)

    def restart_all(self) -> None:
        """All pods get new addresses at once."""
        old = self.pods.uids()
        with self.clients.load():
            # kubectl may wait forever for a pod that has come back under its name meanwhile.
            run("kubectl delete pod proglog-0 proglog-1 proglog-2 --wait=false")
            self.pods.wait_ready(3, old)

    def scale_up(self) -> None:
        self.set_values("replicas: 5")
        run(blocks("Rolling upgrade")[0])
        self.pods.wait_ready(5)

    def scale(self) -> None:
        """From three nodes to five and back."""
        with self.clients.load():
            self.scale_up()
        self.expect_voters(5)
        print(f"    {self.verify()}")
        self.set_values("replicas: 3")
        remove, shrink = blocks("Scale down")
        forward, *removals, wait = remove.splitlines()
        with self.clients.load(), port_forward(forward):
            for removal in removals:
                expect_failure(UPGRADE, f"first run `{removal}`")
                run(self._credentials + removal)
                self.expect_unready_soon(removal.split()[-1])
            run(wait)
            run(shrink)
            self.pods.wait_ready(3)
        self.expect_voters(3)

    def expect_unready_soon(self, name: str) -> None:
        begun = time.monotonic()
        wait_until(f"{name} is unready", lambda: not self.pods.by_name[name].is_ready)
        seconds = time.monotonic() - begun
        print(f"    {name} was unready {seconds:.1f} s after its removal")
        assert seconds < UNREADY_SECONDS

    def rejected_upgrades(self) -> None:
        expect_failure(f"{UPGRADE} --set replicas=1", "a standalone server can't become a cluster, nor the reverse")
        # The API rejects the size. The setting would keep a restarted pod from starting.
        expect_failure(f"{UPGRADE} --set storage.size=50Gi,settings.segment-bytes=nonsense", "Forbidden")
        old = {self.pods.by_name["proglog-2"].uid}
        with self.available_throughout():
            run("kubectl delete pod proglog-2")
            self.pods.wait_ready(3, old)
        run("helm rollback proglog")

    def kubectl_scale(self) -> None:
        """Helm takes `replicas` back as the manual says."""
        run("kubectl scale statefulset proglog --replicas 2")
        self.pods.wait_ready(2)
        expect_failure(UPGRADE, ".spec.replicas")
        with self.clients.load():
            run(f"{UPGRADE} --force-conflicts")
            self.pods.wait_ready(3)

    def resize(self) -> None:
        old = self.pods.uids()
        self.set_values("storage: {size: 50Gi}")
        with self.clients.load():
            run(blocks("Resize volumes")[0])
            run("kubectl rollout status statefulset/proglog")
        assert self.pods.uids() == old, "pods were restarted"

    def recover(self, claim: str, more_args: str) -> None:
        """Stops all nodes, and makes a new cluster from one claim."""
        stop, run_pod, _ = blocks(RECOVERY)
        run(stop)
        pod = example("recover.yaml").replace("data-proglog-1", claim)
        Path("recover.yaml").write_text(pod)
        assert "last entry" in run(run_pod)
        Path("recover.yaml").write_text(pod.replace("recover]", f"recover, --accept-loss, --yes{more_args}]"))
        run(run_pod)

    def recovery(self) -> None:
        """Loses two of three volumes."""
        old = self.pods.uids()
        self.recover("data-proglog-1", "")
        run(blocks(RECOVERY)[-1])
        with self.clients.load():
            self.pods.wait_ready(3, old)
        self.expect_voters(3)

    def recovery_from_fourth(self) -> None:
        """Loses all of five volumes but the fourth."""
        self.scale_up()
        old = self.pods.uids()
        self.recover("data-proglog-3", ", --node-name, proglog-0")
        run("kubectl delete pvc data-proglog-{0,1,2,4}")
        run(blocks("Recover from the fourth or a later node")[0])
        self.set_values("replicas: 3")
        run(f"{UPGRADE} --wait")
        with self.clients.load():
            self.pods.wait_ready(3, old)
        self.expect_voters(3)

    def backup(self) -> None:
        """Backs up by the CronJob, loses all volumes, and restores them."""
        values, first = blocks("Backup and restore")
        Path("backup.yaml").write_text(example("backup.yaml"))
        self.set_values(values.replace("}", ", tokenSecret: log-test}") if self._credentials else values)
        assert "records copied" in run(first)
        old = self.pods.uids()
        run("".join(blocks("Uninstall")))
        job = example("restore.yaml")
        restore, install = blocks("Restore a backup on Kubernetes")
        Path("restore.yaml").write_text(job.replace("/backup/log", "/backup/missing"))
        expect_failure(restore, "/backup/missing")
        run("kubectl delete job restore --cascade=foreground")
        Path("restore.yaml").write_text(job)
        run(restore)
        run(install)
        with self.clients.load():
            self.pods.wait_ready(3, old)
        self.expect_voters(3)

    def stuck_backup(self) -> None:
        """A job whose pod can't start fails at its deadline, and the manual's wait ends with it."""
        *_, create, wait, _, check = blocks("Backup and restore")[1].replace("first-backup", "stuck").splitlines()
        run(f"{UPGRADE} --set backup.claimName=missing,backup.activeDeadlineSeconds=3")
        run(f"{create}\n{wait}")
        expect_failure(check, "timed out")
        assert "DeadlineExceeded" in run("kubectl get job stuck -o yaml")
        run(f"kubectl delete job stuck; {UPGRADE}")

    def kafka(self) -> None:
        """Kafka's clients inside and outside, with a group that continues after a rolling restart."""
        old, kcat = self.pods.uids(), "timeout 60 kcat"
        self.set_values("kafka: {enabled: true}\nexternal: {enabled: true, type: NodePort, domain: 127.0.0.1}")
        run(f"{UPGRADE} --wait")
        self.pods.wait_ready(3, old)
        for address in "proglog:9092", "127.0.0.1:30921":
            run(f"echo {address} | {kcat} -b {address} -P -t orders")
            consumed = run(f"{kcat} -b {address} -q -X auto.offset.reset=earliest -c 1 -G mailer orders")
            assert consumed.strip() == address, consumed
            old = self.pods.uids()
            run("kubectl rollout restart statefulset proglog")
            self.pods.wait_ready(3, old)
        assert "at 127.0.0.1:30922" in run(f"{kcat} -b 127.0.0.1:30920 -L")
        self.set_values("kafka: {enabled: false}\nexternal: {enabled: false}")
        run(f"{UPGRADE} --wait")

    def release_names(self) -> None:
        """Names that YAML would take for a number or a boolean."""
        for name in ("123", "true"):
            run(f"""
                helm install {name} deploy/helm/proglog --set replicas=1,insecure=true --wait
                helm test {name}
                helm uninstall {name}
            """)

    def placement(self) -> None:
        placement.check()

    def migration(self) -> None:
        """Restores a standalone server's backup as a cluster, in a namespace of its own."""
        run("kubectl create namespace other; kubectl config set-context --current --namespace other")
        run("helm install proglog deploy/helm/proglog --set replicas=1,insecure=true --wait")
        run("helm test proglog; helm test proglog")
        for name in ("backup.yaml", "restore.yaml"):
            Path(name).write_text(example(name))
        values, back_up = blocks("Backup and restore")
        values += "insecure: true\npodAntiAffinity: preferred\n"
        Path("log.yaml").write_text(f"{values}replicas: 1")
        run(back_up)
        Path("log.yaml").write_text(f"{values}replicas: 3")
        run("".join(blocks("Uninstall") + blocks("Restore a backup on Kubernetes")))
        assert "appended 1 record at offset 10000002" in run("helm test proglog --logs")
        run("".join(blocks("Uninstall")))
        assert "data-proglog-0" not in run("kubectl get pvc")
        run("kubectl config set-context --current --namespace default")
        # Later scenarios need the values of the default namespace again.
        self.set_values("")

    def bucket(self) -> None:
        """Evicts to a bucket, loses all volumes, and restores them. The bucket stays, so this scenario comes last."""
        s3 = start_s3()
        secret, values, upgrade, flush = blocks("Keep a backup in a bucket")
        with seaweed.environment(s3.variables()):
            run(secret)
        endpoint = f'"http://{s3.address}"'
        self.set_values(values.replace("}", f", endpoint: {endpoint}, localAge: 0s}}"))
        run(upgrade)
        assert "eviction:  on" in run(self._credentials + flush)
        expect_failure(f"{UPGRADE} --set bucket=null", "these values end the backup")
        old = self.pods.uids()
        run("".join(blocks("Uninstall")))
        job = example("restore-from-bucket.yaml")
        job = job.replace("env: [", f"env: [{{name: AWS_ENDPOINT_URL, value: {endpoint}}}, ")
        Path("restore-from-bucket.yaml").write_text(job)
        run("".join(blocks("Restore from the bucket on Kubernetes")))
        with self.clients.load():
            self.pods.wait_ready(3, old)
        self.expect_voters(3)
        server = f"--server {self.pods.by_name['proglog-1'].address}:8400"
        assert "only in the bucket" in run(f"{self._credentials}proglog info {server}; proglog bucket flush {server}")


def start_s3() -> seaweed.Seaweed:
    """Starts an S3 server that the pods reach, for the rest of the run."""
    seaweed.HOST = NODE
    os.mkdir("objects")
    server = seaweed.Seaweed(Path("objects").resolve())
    atexit.register(server.stop)
    server.start()
    return server


QUICK = ["rolling_upgrade", "lost_volume"]
ALL = [
    *QUICK, "kafka", "tls", "failed_test", "drain", "restart_all", "scale", "rejected_upgrades", "kubectl_scale",
    "resize", "recovery", "backup", "stuck_backup", "recovery_from_fourth", "release_names", "placement",
    "migration", "bucket",
]


def abort(failure: threading.ExceptHookArgs) -> None:
    """A failure in a writer or a watch fails the run."""
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def main(directory: str, *names: str) -> None:
    chosen = ALL if names == ("all",) else names or QUICK
    assert set(chosen) <= {*ALL, "from_release"}, f"the scenarios are {', '.join(ALL)}"
    threading.excepthook = abort
    os.mkdir(directory)
    os.chdir(directory)
    os.symlink(ROOT / "deploy", "deploy")
    scenarios = Scenarios()
    for name in ["install", *chosen]:
        print(f"{name}:", flush=True)
        begun = time.monotonic()
        try:
            getattr(scenarios, name)()
            print(f"    {scenarios.verify()} ({time.monotonic() - begun:.0f} s)", flush=True)
        except Exception:
            print(run("kubectl get pods,pvc -o wide; kubectl logs -l app.kubernetes.io/name=proglog --prefix || true"))
            print(run("kubectl events --types Warning || true"))
            raise


if __name__ == "__main__":
    main(*sys.argv[1:])
