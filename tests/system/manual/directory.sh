# The set-up of docs/directory.md for ./run.
# shellcheck disable=SC2034

may_fail='damaged verify'
