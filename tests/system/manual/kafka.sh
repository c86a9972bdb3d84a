# The set-up of docs/kafka.md for ./run. kcat may exit if it connects before the logs are open.

before() { [[ $1 != *kcat* ]] || ready 8080; }
