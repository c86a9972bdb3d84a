# The set-up of docs/retention.md for ./run: a server whose topic has old and new records.
# shellcheck disable=SC2034

# The compressed size depends on the timestamps, and on where the segments end. If a pass begins during the append, the
# last few records stay in the active segment, and go on waiting.
varies='s/[0-9.]+ (KiB|B)\b/SIZE/g'
polled='^proglog topics describe'

{
    proglog topics create clicks
    seq -f '{"text":"click %.0f","timestamp":"2026-01-01T00:00:00Z"}' 950 | proglog append --topic clicks --format json
    seq 50 | proglog append --topic clicks
} &>/dev/null
proglog serve &>server.log &
ready 8080
