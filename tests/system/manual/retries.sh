# The set-up of docs/retries.md for ./run: a server in an empty directory.

# Without a terminal, curl would print its progress.
curl() { command curl --silent "$@"; }

proglog serve &>server.log &
ready 8080
