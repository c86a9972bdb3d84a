# shellcheck shell=bash disable=SC2034
# The set-up of docs/service-log.md for ./run.

# Where a segment ends depends on how the pipe delivers the lines. Some of the first lines have to be gone.
varies='s/^request [3-8][0-9]{5} took/request OLDEST took/'
