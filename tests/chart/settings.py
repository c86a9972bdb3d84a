"""Checks that the program knows every setting of the schema, and accepts those of rendered charts.

Arguments: the binary, then the rendered files.
"""

import json
import subprocess
import sys
from pathlib import Path

import yaml

# The check wants keys for a bucket, but sends no request.
BUCKET_VARIABLES = {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b", "AWS_ENDPOINT_URL": "http://127.0.0.1:1"}

proglog, *rendered = sys.argv[1:]
check = [proglog, "--output", "json", "serve", "--check-config"]
settings = json.loads(subprocess.check_output(check))["settings"]
known = {setting["key"].removeprefix("serve.") for setting in settings}
schema = json.loads(Path("deploy/helm/proglog/values.schema.json").read_text())
allowed = set(schema["properties"]["settings"]["properties"])
allowed |= {"bucket", "bucket-interval", "bucket-keep", "bucket-cache", "local-age", "compatible-with"}
assert allowed <= known, f"the program doesn't know {allowed - known}"

n_checked = 0
for path in rendered:
    objects = yaml.safe_load_all(Path(path).read_text())
    stateful_set = next(each for each in objects if each and each["kind"] == "StatefulSet")
    args = stateful_set["spec"]["template"]["spec"]["containers"][0]["args"]
    flags = [arg for arg in args if arg.removeprefix("--").partition("=")[0] in allowed]
    subprocess.check_output([*check, *flags], env=BUCKET_VARIABLES)
    n_checked += len(flags)
assert n_checked > 0, "no rendered chart has a setting"
