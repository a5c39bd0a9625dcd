# shellcheck shell=bash disable=SC2034
# The lines of the cluster in authorized_keys and known_hosts, and a key of the ring after a rotation.
FIRST=0.4.0

start_sshd() {
    for node in "${NODES[@]}"; do
        start "$node" "mkdir /run/sshd; /usr/sbin/sshd -D -e"
        await "$node" "ss -Hltn sport = 22 | grep ."
    done
}

record() {
    cluster_conf 1 | put "$CONF"
    create_key
    echo "UsePAM no" | put /etc/ssh/sshd_config
    for node in "${NODES[@]}"; do
        on "$node" "mkdir -m 700 /root/.ssh; ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key"
    done
    # The administrator logs in from the first node, and removes that line afterwards.
    on node1 "ssh-keygen -q -t ed25519 -N '' -C first -f /root/.ssh/id_ed25519; cat /root/.ssh/id_ed25519.pub" |
        on node2 "cat >/root/.ssh/authorized_keys"
    start_sshd
    on node1 "ssh-keyscan node2 >/root/.ssh/known_hosts 2>/dev/null"
    start_cluster
    on node1 "cluster key ssh; cluster key rotate" >/dev/null
    on node2 "sed -i '/ first$/d' /root/.ssh/authorized_keys"
    on node1 "sed -i '/ clusterd:/!d' /root/.ssh/known_hosts"
}

check() {
    start_sshd
    start_cluster
    on node2 "cluster key ssh" >/dev/null
    # One line for the other node, with the key of the cluster instead of a personal one.
    for pair in node1:node2 node2:node1; do
        key=$(on "${pair#*:}" "cut -d ' ' -f 1,2 /etc/cluster/ssh_key.pub")
        expect "${pair%:*}" "grep ' clusterd:${pair#*:}$' /root/.ssh/authorized_keys | cut -d , -f 2-" \
            "restrict $key clusterd:${pair#*:}"
    done
}
