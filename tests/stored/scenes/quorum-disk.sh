# shellcheck shell=bash disable=SC2034
# A quorum disk with the blocks of two nodes, and the identity that each node stores of it.
FIRST=0.3.0

# attach NODE FILE: makes a file of /shared the block device /quorum-disk. The kernel detaches it when this script ends.
attach() {
    local device
    device=$(losetup --find --show "$WORK/shared/$2")
    exec {held}<"$device"
    losetup --detach "$device"
    cp -a "$device" "$WORK/$1/dev"
    ln -s "$device" "$WORK/$1/quorum-disk"
}

has_votes() {
    await "$1" "cman_tool status | grep -x 'Total votes: 3'"
}

record() {
    cluster_conf 1 '<quorumd device="/quorum-disk" interval="0.2" votes="1"/>' |
        sed 's/<cman/& expected_votes="3"/' | put "$CONF"
    create_key
    truncate --size=1M "$WORK/shared/disk"
    for node in "${NODES[@]}"; do attach "$node" disk; done
    on node1 "echo y | mkqdisk -c /quorum-disk -l recorded" >/dev/null
    start_cluster
    for node in "${NODES[@]}"; do start "$node" qdiskd; done
    for node in "${NODES[@]}"; do has_votes "$node"; done
    on node1 "mkqdisk -f recorded | grep -E 'Magic|Label|Created|Host' >/shared/header"
}

check() {
    attach node1 disk
    expect node1 "mkqdisk -f recorded | grep -E 'Magic|Label|Created|Host'" "$(cat "$WORK/shared/header")"
    start_cluster
    start node1 qdiskd
    has_votes node1
    if since 0.4.0; then
        on node2 "cp /shared/disk /shared/copy"
        attach node2 copy
        start node2 qdiskd
        await node2 "grep 'is a copy of the quorum disk, which is \"$WORK/shared/disk\"' /var/log/cluster/qdiskd.log"
    fi
}
