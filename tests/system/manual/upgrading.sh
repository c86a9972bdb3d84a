# The set-up of docs/upgrading.md for tests/harness/session: a directory with records. The upgrade from the real 0.1.9
# is tested by tests/harness/upgrade.

seq 5 | proglog append &>/dev/null
