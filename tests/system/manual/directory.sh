# The set-up of docs/directory.md for tests/harness/session.
# shellcheck disable=SC2034

may_fail='damaged verify'
