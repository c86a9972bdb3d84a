# The set-up of docs/bucket.md for ./run: SeaweedFS, started as the page says.
# shellcheck disable=SC2034,SC2154

# The number of saved states depends on how soon SeaweedFS responds.
varies='s/ +[0-9]+ B\b/ SIZE/g; /^saved:/d'

PATH=$root/target/seaweedfs/bin:$PATH
eval "$(sed -n '/^### Try it on one machine/,/^Then/s/^    //p' "$page")"
