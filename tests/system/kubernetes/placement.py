"""Where the real scheduler puts the chart's pods. The Kubernetes nodes here have no kubelet, so no pod starts."""

import json

from manual import expect_failure, run, wait_until
from pods import Pods

RELEASE = "placed"
NAMES = [f"{RELEASE}-proglog-{index}" for index in range(3)]
LABELS = {"placement": "test"}


def create(kind: str, name: str, labels: dict[str, str], **fields: object) -> None:
    manifest = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "labels": LABELS | labels}, **fields}
    run("kubectl create -f -", json.dumps(manifest))


def add_host(name: str) -> None:
    resources = {"cpu": "8", "memory": "16Gi", "pods": "110"}
    status = {"capacity": resources, "conditions": [{"type": "Ready", "status": "True"}]}
    create("Node", name, {"kubernetes.io/hostname": name}, status=status)
    wait_until(f"{name} has no taint", lambda: not run(f"kubectl get node {name} -o jsonpath='{{.spec.taints}}'"))


def install(pods: Pods, mode: str, hosts_of_volumes: list[list[str]]) -> None:
    """Installs the chart, with a volume for each pod that is reachable from the given hosts."""
    for name, hosts in zip(NAMES, hosts_of_volumes, strict=True):
        term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": hosts}]}
        create("PersistentVolume", name, {}, spec={
            "storageClassName": RELEASE, "capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"],
            "local": {"path": "/unused"}, "claimRef": {"namespace": "default", "name": f"data-{name}"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
        })
    values = {"insecure": True, "podAntiAffinity": mode, "nodeSelector": LABELS, "storage": {"className": RELEASE}}
    run(f"helm install {RELEASE} deploy/helm/proglog -f -", json.dumps(values))
    wait_until("all pods are scheduled", lambda: len(placed(pods)) == len(NAMES))


def uninstall(pods: Pods) -> None:
    run(f"""
        helm uninstall {RELEASE}
        kubectl delete pod,pvc -l app.kubernetes.io/instance={RELEASE} --force
        kubectl delete pv,node -l placement=test
    """)
    wait_until("the pods are gone", lambda: not pods.by_name)


def placed(pods: Pods) -> dict[str, str]:
    return {name: pod.host for name, pod in pods.by_name.items() if pod.host}


def replace(pods: Pods, name: str) -> str | None:
    """Deletes a pod. Returns the host of its successor, or None if the scheduler finds none."""
    old = pods.by_name[name].uid
    run(f"kubectl delete pod {name} --force --wait=false")

    def is_decided() -> bool:
        pod = pods.by_name.get(name)
        return bool(pod and pod.uid != old and (pod.host or pod.is_unschedulable))

    wait_until(f"the scheduler has seen {name}", is_decided)
    return pods.by_name[name].host


def pods_return_to_local_volumes(pods: Pods, mode: str, hosts: list[str]) -> None:
    for host in set(hosts):
        add_host(host)
    install(pods, mode, [[host] for host in hosts])
    add_host("added")
    for name, host in zip(NAMES, hosts, strict=True):
        assert replace(pods, name) == host, f"{mode}: {name} can't return to its volume on {host}"
    upgrade = f"helm upgrade {RELEASE} deploy/helm/proglog --reuse-values --set podAntiAffinity=required"
    if len(set(hosts)) < len(hosts):
        expect_failure(upgrade, f"{NAMES[0]} and {NAMES[1]} share the Kubernetes node {hosts[0]}")
    else:
        run(upgrade)
    uninstall(pods)


def drain_each_host(pods: Pods, mode: str) -> dict[str, str]:
    """Drains three hosts in turn, with volumes that can move. Returns where the pods end up."""
    hosts = ["a", "b", "c"]
    for host in hosts:
        add_host(host)
    install(pods, mode, [hosts] * len(NAMES))
    assert sorted(placed(pods).values()) == hosts, f"{mode}: the pods aren't spread: {placed(pods)}"
    for host in hosts:
        run(f"kubectl cordon {host}")
        for name in [name for name, at in placed(pods).items() if at == host]:
            assert (replace(pods, name) is None) == (mode == "required"), f"{mode}: {placed(pods)}"
        run(f"kubectl uncordon {host}")
        wait_until("all pods are scheduled", lambda: len(placed(pods)) == len(NAMES))
    result = placed(pods)
    uninstall(pods)
    return result


def check() -> None:
    pods = Pods(RELEASE)
    pods_return_to_local_volumes(pods, "preferred", ["a", "a", "b"])
    pods_return_to_local_volumes(pods, "required", ["a", "b", "c"])
    drain_each_host(pods, "preferred")
    result = drain_each_host(pods, "required")
    assert len(set(result.values())) == len(NAMES), f"two pods share a Kubernetes node: {result}"
