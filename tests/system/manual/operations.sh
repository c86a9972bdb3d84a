# The set-up of docs/operations.md for ./run: the configuration file that the page shows.
# shellcheck disable=SC2016,SC2154

sed -n '/^```toml/,/^```$/{/^```/!p}' "$page" >proglog.toml

before() {
    [[ $1 != curl* ]] || ready 8080
}
