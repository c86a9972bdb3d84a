# The set-up of docs/transactions.md for ./run.
# shellcheck disable=SC2034

varies='s/ open +[0-9]+m?s / open AGE /; s/  +/ /g'
polled='transactions list'

# Starts the producer that hangs: its input never ends. kcat reads in blocks, so it needs more than a few lines.
before() {
    [[ $1 == *'transactions list'* ]] || return 0
    mkfifo input
    exec 3<>input
    kcat -b 127.0.0.1:9092 -P -t orders -X transactional.id=shop <input &>kcat.log &
    seq 1000 >&3
}
