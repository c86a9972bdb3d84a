# The set-up of docs/compaction.md for ./run.
# shellcheck disable=SC2034

# How well the records compress depends on their timestamps.
varies='s/ to [0-9]+ B, / to SIZE, /'
