# shellcheck shell=bash disable=SC2034
# The set-up of docs/moving.md. A server stands in for Kafka, in which the group mailer has read 4 of 10 orders.

varies='s/proglog [0-9.]+ is/proglog VERSION is/; s/[0-9]+ B:/SIZE:/'

proglog -d ../kafka serve --http-addr 127.0.0.1:18080 --grpc-addr 127.0.0.1:18400 --kafka-addr 127.0.0.1:19092 \
    --retain-age 7d >../kafka.log 2>&1 &
ready 18080
seq -f 'order %g' 10 | kcat -b 127.0.0.1:19092 -P -t orders
kcat -b 127.0.0.1:19092 -G mailer -X auto.offset.reset=earliest -c 4 -q orders >/dev/null

proglog() {
    local words=("${@/kafka-1:9092/127.0.0.1:19092}")
    # The server has to be the job itself, so that the session can stop it.
    [[ $* != *' serve '* ]] || exec proglog "${words[@]}"
    command proglog "${words[@]}"
}
