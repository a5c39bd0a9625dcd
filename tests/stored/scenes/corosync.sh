# shellcheck shell=bash disable=SC2034
# The revision of a corosync.conf without a `config_version`. Only the stored revision shows which of two files is the later one.
FIRST=0.3.0

FILE=/etc/corosync/corosync.conf

# Prints the file with this token timeout.
text() {
    cat <<END
totem {
    version: 2
    cluster_name: stored
    crypto_cipher: aes256
    crypto_hash: sha256
    token: $1
}
quorum {
    provider: corosync_votequorum
    two_node: 1
}
nodelist {
    node {
        name: node1
        nodeid: 1
        ring0_addr: 192.168.10.11
    }
    node {
        name: node2
        nodeid: 2
        ring0_addr: 192.168.10.12
    }
}
END
}

record() {
    text 1001 | put "$FILE"
    on node1 "umask 077; head -c 256 /dev/urandom >/etc/corosync/authkey"
    cp -p "$WORK/node1/etc/corosync/authkey" "$WORK/node2/etc/corosync"
    start_cluster
    text 1002 | put "$FILE"
    on node1 "cman_tool version -r"
    await node1 "grep '^0.1 ' /var/lib/cluster/corosync.version"

    # The first node misses a revision.
    power_off node1
    await_members node2 1
    text 1003 | on node2 "cat >$FILE; cman_tool version -r"
    await node2 "grep '^0.2 ' /var/lib/cluster/corosync.version"
}

check() {
    start node1 clusterd
    await_members node1 1
    start node2 clusterd
    await node1 "grep 1003 $FILE && grep '^0.2 ' /var/lib/cluster/corosync.version"
    await_members node1 2
    for node in "${NODES[@]}"; do expect "$node" "cat $FILE" "$(text 1003)"; done

    text 1004 | put "$FILE"
    on node1 "cman_tool version -r"
    for node in "${NODES[@]}"; do await "$node" "grep '^0.3 ' /var/lib/cluster/corosync.version"; done
}
