"""Checks that the chart can give every flag of `serve`, and that the program accepts the settings of rendered charts.

Arguments: the binary, then the rendered files.
"""

import json
import re
import subprocess
import sys
from pathlib import Path

import yaml

CHART = "deploy/helm/proglog"
# The check wants keys for a bucket, but sends no request.
BUCKET_VARIABLES = {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b", "AWS_ENDPOINT_URL": "http://127.0.0.1:1"}
# With these values, the chart sets all flags that it knows.
VALUES = "tests/system/chart/values"
ALL_ON = [f"--values={VALUES}/{name}.yaml" for name in "secured users oidc bucket external upgrading".split()]
ALL_ON += ["--set=kafka.security=plaintext,kafka.externalSecurity=sasl_ssl,test.tokenSecret=,backup.tokenSecret="]
ALL_ON += ["--set=insecure=true,auth.admitAnyToken=true"]
# The chart passes these on from `settings`, and they need a token key.
OF_TOKENS = {"token-issuer", "token-audience"}
# These flags of the chart need neither its files nor its addresses, so the program can check them here.
CHECKABLE = {"bucket", "bucket-interval", "bucket-keep", "bucket-cache", "local-age", "compatible-with"}


def render(*flags: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["helm", "template", CHART, "--kube-version=1.35", *flags], capture_output=True, text=True)


def render_settings(settings: dict[str, object]) -> subprocess.CompletedProcess[str]:
    return render("--set=replicas=1,insecure=true", f"--set-json=settings={json.dumps(settings)}")


def flags_in(rendered: str) -> list[str]:
    (stateful_set,) = [each for each in yaml.safe_load_all(rendered) if each and each["kind"] == "StatefulSet"]
    return stateful_set["spec"]["template"]["spec"]["containers"][0]["args"][1:]


def name_of(flag: str) -> str:
    return flag.removeprefix("--").partition("=")[0]


proglog, *paths = sys.argv[1:]
check = [proglog, "--output", "json", "serve", "--check-config"]
rows = json.loads(subprocess.check_output(check))["settings"]
defaults = {row["key"].removeprefix("serve."): row["value"] for row in rows if row["key"].startswith("serve.")}
described = set(json.loads(Path(CHART, "values.schema.json").read_text())["properties"]["settings"]["properties"])
assert described <= set(defaults), f"the program doesn't know {described - set(defaults)}"

own = set(map(name_of, flags_in(render(*ALL_ON).stdout))) - OF_TOKENS
assert own <= set(defaults), f"the program doesn't know {own - set(defaults)}"
said = render_settings(dict.fromkeys(own, "1")).stderr
rejected = set(re.findall(r"[-a-z]+", said.partition("other values:")[2].partition("\n")[0]))
assert rejected == own, f"`settings` could repeat the chart's own {own - rejected}: {said}"

switches = {name for name, default in defaults.items() if isinstance(default, bool)} - own
with_values = set(defaults) - own - switches
assert "no-console" in switches and "max-logs" in with_values
values = dict.fromkeys(with_values, "100") | {"retain-bytes": "100MiB"}
given = render_settings(values | dict.fromkeys(switches, True))
assert given.returncode == 0, given.stderr
missing = {f"--{name}={value}" for name, value in values.items()} | {f"--{name}" for name in switches}
missing -= set(flags_in(given.stdout))
assert not missing, f"the chart can't give {missing}"
assert not switches & set(map(name_of, flags_in(render_settings(dict.fromkeys(switches, False)).stdout)))

n_checked = 0
for path in paths:
    flags = [flag for flag in flags_in(Path(path).read_text()) if name_of(flag) not in own - CHECKABLE]
    if OF_TOKENS & set(map(name_of, flags)):
        flags += ["--token-key=http://127.0.0.1:1", "--admit-any-token"]
    # Kubernetes fills in these variables.
    flags = [re.sub(r"\$\(POD_\w+\)", "a", flag) for flag in flags]
    subprocess.check_output([*check, *flags], env=BUCKET_VARIABLES)
    n_checked += len(flags)
assert n_checked > 0, "no rendered chart has a setting"
