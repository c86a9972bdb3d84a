# The set-up of docs/failures.md for ./run: a running server, its backup, and one changed byte.
# shellcheck disable=SC2034

varies='s/@[0-9a-f]{16}/@ID/; s| /.*/no-backup/| no-backup/|; s/(position|offset|to, not including,) [0-9]+/\1 N/g
    s/[0-9.]+ (KiB|bytes)/SIZE/'
may_fail='verify --quiet$|repair --quiet$'

{
    proglog -d data topics create orders
    seq -f 'order %.0f' 100 | proglog -d data append --topic orders
    proglog -d data backup backup
} &>/dev/null
store=(data/logs/orders@*/0.store)
text=$(grep -abo 'order 27' "${store[0]}")
printf X | dd of="${store[0]}" bs=1 seek="${text%%:*}" conv=notrunc status=none
cp -r data no-backup
proglog -d data serve &>server.log &
ready 8080
