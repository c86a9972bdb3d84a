# The set-up of docs/lost-site.md for ./run: a server with one topic, which is lost before the takeover.
# shellcheck disable=SC2034,SC2154

# The page's absolute paths lie in the working directory, and the old site has other ports on this machine.
proglog() {
    local words=("${@/#\//$PWD/}")
    words=("${words[@]/log-a:8400/127.0.0.1:18400}")
    # What runs in the background has to be the job itself, so that the page and the session can stop it.
    [[ $* != *' serve '* && $* != *--follow* ]] || exec proglog "${words[@]}"
    command proglog "${words[@]}"
}
varies="s,$PWD,,g; s/127\.0\.0\.1:18400/log-a:8400/; s/(age_seconds) [0-9.]+/\1 AGE/"
may_fail='promote$'
polled=^curl

proglog -d old serve --http-addr 127.0.0.1:18080 --grpc-addr 127.0.0.1:18400 &>old.log &
old_site=$!
ready 18080
{
    proglog -q topics create orders.paid --partitions 2 --server log-a:8400
    for partition in 0 1; do
        seq -f 'order %.0f' 419 | proglog -q append --topic orders.paid --partition $partition --server log-a:8400
    done
} >/dev/null

before() {
    if [[ $1 =~ $may_fail ]]; then
        kill "$old_site"
        wait "$old_site"
    fi
}
