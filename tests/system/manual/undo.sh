# The set-up of docs/undo.md: a server whose topic `orders` has been emptied since its backup, and has got new records.
# shellcheck disable=SC2034 # tests/system/manual/run reads `varies`.

# The page's server and backup are this machine and a folder of the session.
proglog() {
    local words=("${@/log-a/127.0.0.1}")
    command proglog "${words[@]/#\/backup\/proglog/backup}"
}
varies='s/127\.0\.0\.1/log-a/g'

quietly() { proglog "$@" --server log-a:8400 >>set-up.log 2>&1; }

fill() { # RECORDS_PER_PARTITION
    local partition
    for partition in 0 1; do
        seq "$1" | quietly append --topic orders --partition $partition
    done
}

# The sections on groups begin with a group that has jumped to the end.
before() {
    [[ $1 != *'groups reset'* ]] || quietly groups reset mailer --topic orders --to end --yes
}

"$(type -P proglog)" -d data serve --http-addr 127.0.0.1:8080 --grpc-addr 127.0.0.1:8400 >server.log 2>&1 &
ready 8080

quietly topics create orders --partitions 2 --retain-age 7d
fill 500
quietly groups reset mailer --topic orders --to 400 --yes
quietly backup /backup/proglog
quietly truncate --topic orders --before end
fill 10
quietly groups reset mailer --topic orders --to end --yes
