# The set-up of docs/http.md for ./run: a server in an empty directory.
# shellcheck disable=SC2034

# Without a terminal, curl would print its progress. A timeout ends the event stream, in place of Ctrl-C.
curl() {
    local limit=60
    [[ $* != *text/event-stream* ]] || limit=2
    command curl --silent --max-time $limit "$@"
}
may_fail='text/event-stream'
polled=$may_fail

proglog serve &>server.log &
ready 8080
