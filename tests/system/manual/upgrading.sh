# The set-up of docs/upgrading.md for ./run: a directory with records. The upgrade from the real 0.1.9
# is tested by tests/faults/upgrade/run.

seq 5 | proglog append &>/dev/null
