# The set-up of docs/restore.md for ./run: a backup, and a copy of it without its last segment.
# shellcheck disable=SC2034,SC2154

# The page's absolute paths lie in the working directory.
proglog() { command proglog "${@/#\//$PWD/}"; }
varies="s,$PWD,,g"
may_fail=/backup/damaged

{
    proglog -q -d data topics create orders --retain-age 7d --segment-bytes 16KiB
    seq -f 'order %.0f' 1000 | proglog -q -d data append --topic orders --batch-records 100
    proglog -q -d data backup /backup/proglog
} >/dev/null
cp -a backup/proglog backup/damaged
last=$(basename -a -s .store backup/damaged/logs/orders@*/*.store | sort -n | tail -n 1)
rm backup/damaged/logs/orders@*/"$last".{store,index}
