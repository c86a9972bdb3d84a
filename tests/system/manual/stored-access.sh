# shellcheck shell=bash disable=SC2034
# The set-up for docs/stored-access.md, which tests/system/manual/run reads: the passwords of 200 users.

varies='s/proglog [0-9.]+ is starting/proglog VERSION is starting/'
for number in $(seq 200); do
    echo "service-$number: pass:word\\$number:"
done >passwords
