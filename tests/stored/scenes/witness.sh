# shellcheck shell=bash disable=SC2034
# The record of the witness and the identities in it, the last primary of a promotable clone, and the events of `fenced` and
# `rgmanager`. The first node was the primary and has failed. The second one has fenced it, and has continued alone.
FIRST=0.5.0

ELEMENTS='<totem token="1000"/><witness url="http://server:5406/stored"/>
  <fencedevices><fencedevice name="switch" agent="fence_off"/></fencedevices>
  <rm><clone name="db" promotable="1"><ocf type="stored:db"/></clone></rm>'

install_agents() {
    # The scene itself cuts the power.
    put /usr/sbin/fence_off <<'END'
#!/bin/sh
[ "$2" != metadata ] || echo '<resource-agent name="fence_off"/>'
END
    put /usr/lib/ocf/resource.d/stored/db <<'END'
#!/bin/sh
case $1 in
meta-data) echo '<resource-agent name="db"><parameters/><actions><action name="promote"/><action name="demote"/>
    <action name="monitor" interval="1s"/></actions></resource-agent>' ;;
monitor) exit "$(cat /run/role 2>/dev/null || echo 7)" ;;
start | demote) echo 0 >/run/role ;;
promote) echo 8 >/run/role; hostname >>/shared/promoted ;;
stop) rm -f /run/role ;;
esac
END
    for node in "${NODES[@]}"; do on "$node" "chmod +x /usr/sbin/fence_off /usr/lib/ocf/resource.d/stored/db"; done
    start server "cluster-witness serve /var/lib/cluster-witness"
    await server "ss -Hltn sport = 5406 | grep ."
}

start_voter() {
    start "$1" "cluster-witness vote"
    start "$1" clusterd
    await "$1" "cman_tool status"
}

start_managers() {
    start "$1" fenced
    await "$1" "fence_tool join -t 30"
    start "$1" rgmanager
}

await_primary() {
    await "$1" "clustat | grep -E 'service:db +$1 +started'"
}

record() {
    cluster_conf 1 "$ELEMENTS" |
        sed 's,\(<clusternode .*\)/>,\1><fence><method name="1"><device name="switch"/></method></fence></clusternode>,' |
        put "$CONF"
    create_key
    install_agents
    for node in "${NODES[@]}"; do start_voter "$node"; done
    for node in "${NODES[@]}"; do await "$node" "cman_tool status | grep -x 'Total votes: 3'"; done
    for node in "${NODES[@]}"; do start_managers "$node"; done
    await node1 "clustat | grep 'service:db .* started' && cluster service move db node1"
    await_primary node1
    await node1 "cluster service show db | grep 'may run on *node1, node2'"
    await node2 "grep '\"before\":null,\"is_in_sync\":true' /var/lib/cluster/promotions.json"

    power_off node1
    await_primary node2
    await node2 "cluster log | grep -E '  (fencing|service)  ' >/shared/events && grep -q fencing /shared/events"
    await node2 "grep -q . /var/lib/cluster/fenc*-events.jsonl"
}

check() {
    install_agents
    rm "$WORK/shared/promoted"
    cp "$WORK/node2/var/lib/cluster/promotions.json" "$WORK/shared/promotions.node2"
    start_voter node1
    await node1 "grep 'waits for node2' /var/log/cluster/cluster-witness.log"
    on node1 "cman_tool status | grep -q 'Activity blocked'"
    power_off node1

    # The record lists the second node, so that is quorate alone and is promoted without consent.
    start_voter node2
    start_managers node2
    await_primary node2
    expect node2 "cluster log | grep -Fxf /shared/events" "$(cat "$WORK/shared/events")"

    # Without the witness, the records of the nodes show the last primary.
    power_off node2 server
    cp "$WORK/shared/promotions.node2" "$WORK/node2/var/lib/cluster/promotions.json"
    boot "${NODES[@]}"
    start_cluster
    for node in "${NODES[@]}"; do start_managers "$node"; done
    await_primary node2
    expect node2 "cat /shared/promoted" $'node2\nnode2'
}
