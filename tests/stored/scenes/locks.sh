# shellcheck shell=bash disable=SC2034
# The highest number of a grant of `cluster-lock`.
FIRST=0.3.0

NUMBER="cluster-lock backup -- printenv CLUSTER_LOCK_NUMBER"

start_fenced() {
    start_cluster
    for node in "${NODES[@]}"; do start "$node" "$1"; done
    for node in "${NODES[@]}"; do await "$node" "fence_tool join -t 30"; done
}

record() {
    cluster_conf 1 | put "$CONF"
    create_key
    # The numbers follow the clock. If that is ahead, only the stored number keeps the later ones higher.
    start_fenced "$AHEAD fenced"
    on node1 "$AHEAD $NUMBER >/shared/number; test \$(cat /shared/number) -gt \$(date -d 2099-01-01 +%s000)"
    await node2 "test \$(cat /var/lib/cluster/lock-number) -ge \$(cat /shared/number)"
}

check() {
    start_fenced fenced
    on node2 "test \$($NUMBER) -gt \$(cat /shared/number)"
}
