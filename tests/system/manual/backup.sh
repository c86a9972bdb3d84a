# The set-up of docs/backup.md for ./run: a server with one topic, which grows between the two backups.
# shellcheck disable=SC2034,SC2154

# The page's absolute paths lie in the working directory, and its server is on this machine.
proglog() {
    local words=("${@/#\//$PWD/}")
    command proglog "${words[@]/log-a/127.0.0.1}"
}

command proglog -q -d data serve >serve.log 2>&1 &
ready 8080
proglog -q topics create orders --server log-a:8400 >/dev/null

before() {
    local n_records=1000
    [ ! -d backup ] || n_records=20
    seq $n_records | proglog -q append --topic orders --server log-a:8400 >/dev/null
}
