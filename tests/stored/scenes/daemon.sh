# shellcheck shell=bash disable=SC2034
# The daemon: its ring id, its boot epoch, its key, and cluster.conf with the earlier versions.
FIRST=0.1.0

GENERATION="cman_tool status | sed -n 's/^Cluster Generation: //p'"

text() {
    cluster_conf "$1" "<!-- version $1 -->"
}

activate() {
    text "$2" | on "$1" "cat >$CONF; cman_tool version -r"
    for node in "${NODES[@]}"; do await "$node" "grep 'version $2' $CONF && test -e $CONF.$(($2 - 1))"; done
}

record() {
    text 1 | put "$CONF"
    create_key
    # With a clock that is ahead, only the stored numbers keep the later ones higher.
    for version in 2 3 4; do
        start_cluster "$AHEAD clusterd"
        activate node1 "$version"
        on node1 "$GENERATION >/shared/generation"
        power_off "${NODES[@]}"
        boot "${NODES[@]}"
    done
}

check() {
    on node1 "cp /var/lib/cluster/boot /shared"
    start node1 clusterd
    await_members node1 1
    on node1 "test \$($GENERATION) -gt \$(cat /shared/generation)"
    # A damaged file would give a number from the clock.
    on node1 "test \$($GENERATION) -lt 1000000"
    on node1 "test \$(cat /var/lib/cluster/boot) -gt \$(cat /shared/boot)"

    start node2 clusterd
    await_members node2 2
    activate node2 5
    for node in "${NODES[@]}"; do
        for version in 1 2 3 4 5; do expect "$node" "cluster config show $version" "$(text "$version")"; done
    done
}
