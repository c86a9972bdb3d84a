# The set-up of docs/monitoring.md for ./run: a server with five records.
# shellcheck disable=SC2034

# The metrics come in any order.
varies='s/^proglog_(next_offset 5|writable 1)\.0$/METRIC/'
polled='/metrics'

seq 5 | proglog append &>/dev/null
proglog serve &>server.log &
ready 8080
