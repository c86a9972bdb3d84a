# The set-up of docs/cluster.md for ./run.
# shellcheck disable=SC2034,SC2154

# Any voter may be the leader, and the two rows of a replaced node come in either order. The other columns depend on the
# machine and the moment.
varies='s/^c +learner/c follower/; s/^cluster [0-9a-f]{16}/cluster ID/; s/^([abc]) +(leader|follower) /\1 voter /
    s/^([abc] +[a-z]+) +([0-9]+) .* (127[0-9.:]+)$/\1 \2 \3/; s/^NAME +ROLE .*/NAME ROLE/; s/  +/ /g'
polled='^proglog cluster status'

# Starts node a again, and replaces the disk of node c, as the page tells its reader to.
before() {
    case $1 in
        seq*)
            mapfile -t nodes < <(jobs -p)
            ready 8080 8081 8082
            ;;
        'proglog cluster status --server'*)
            wait "${nodes[0]}"
            proglog -d a serve --node-name a --initial-nodes "$N" &>>a.log &
            ready 8080
            kill "${nodes[2]}"
            wait "${nodes[2]}"
            mv c c.lost
            proglog -d c serve --node-name c --initial-nodes "$N" \
                --http-addr 127.0.0.1:8082 --grpc-addr 127.0.0.1:8420 &>>c.log &
            ;;
    esac
}
