# shellcheck shell=bash disable=SC2034,SC2154
# Hosts in namespaces, for `record` and `open`. No packet and no write reaches this machine.
#
# Each host sees the root file system of this machine through an overlay in memory. So the programs use their real paths, and
# an archive has no path of the machine that has recorded it.

HOSTS=(node1 node2 server)
NODES=(node1 node2)

# All that an archive has of a host. /shared is the same directory on all hosts.
STORED=(etc/cluster etc/corosync etc/ssh root/.ssh srv var/backups var/lib/cluster var/lib/cluster-witness)

# Seconds for one command.
TIMEOUT=${STORED_TIMEOUT:-60}

# Runs a program with a wall clock that is far ahead.
AHEAD="faketime --exclude-monotonic 2100-01-01"

WORK=/run/stored
CONF=/etc/cluster/cluster.conf
declare -A init supervisor

fail() {
    echo "$*" >&2
    exit 1
}

# Starts the script again as the first process of new namespaces. Its end then removes all hosts.
isolate() {
    [ $$ = 1 ] || exec unshare --pid --fork --kill-child --mount-proc --net "$0" "$@"
}

print_logs() {
    tail -n 20 "$WORK"/*.log "$WORK"/node[12]/var/log/cluster/*.log >&2
}

# create_hosts PROGRAMS: creates the hosts, which are off.
create_hosts() {
    mount -t tmpfs none /run
    mkdir -p "$WORK/shared"
    trap '[ $? = 0 ] || print_logs' EXIT
    ip link add lan up type bridge
    local host root tree layer address=11
    for host in "${HOSTS[@]}"; do
        ip netns add "$host"
        ip link add "$host" up master lan type veth peer eth0 netns "$host"
        ip -n "$host" -batch - <<<"link set lo up
            link set eth0 up
            address add 192.168.10.$address/24 dev eth0"
        echo "192.168.10.$((address++)) $host" >>"$WORK/hosts"
    done
    for host in "${HOSTS[@]}"; do
        root=$WORK/$host
        # An overlay lacks the mounts below it, and tests/system has its packages in those.
        for tree in / /etc /usr; do
            layer=$root.layers/${tree//\//_}
            mkdir -p "$root" "$layer"/{upper,work}
            mount -t overlay overlay -o "lowerdir=$tree,upperdir=$layer/upper,workdir=$layer/work" "$root$tree"
        done
        # The overlay only hides these files of this machine.
        rm -rf "${STORED[@]/#/$root/}" "$root"/{etc/hosts,etc/default/clusterd,var/log/cluster}
        mkdir -p "$root"/{etc/cluster,etc/corosync,etc/ssh,srv,shared}
        cp "$WORK/hosts" "$root/etc/hosts"
        mount --bind "$WORK/shared" "$root/shared"
        mount --bind -o ro "$1" "$root/usr/local/sbin"
        mount -t tmpfs -o mode=755 none "$root/dev"
        cp -a /dev/{null,zero,random,urandom,tty,fd,stdin,stdout,stderr} "$root/dev"
        mkdir "$root/dev/shm"
        mount --bind -o ro /sys "$root/sys"
    done
}

# boot HOST...: switches hosts on. No program of the cluster starts.
boot() {
    local host
    for host; do
        mkfifo "$WORK/booted"
        nsenter --net="/run/netns/$host" unshare --pid --fork --mount --uts sh -ec "
            cd $WORK/$host
            hostname $host
            mount -t proc proc proc
            mount -t tmpfs -o mode=755 none run
            mount -t tmpfs none dev/shm
            mkdir -p run/cluster var/log/cluster
            cat /proc/sys/kernel/random/uuid >run/boot_id
            mount --bind run/boot_id proc/sys/kernel/random/boot_id
            pivot_root . mnt
            umount --lazy /mnt
            trap exit TERM
            echo on
            sleep infinity & wait" >"$WORK/booted" 2>>"$WORK/$host.log" &
        supervisor[$host]=$!
        read -r _ <"$WORK/booted" || fail "$host does not boot"
        rm "$WORK/booted"
        init[$host]=$(pgrep --parent $!)
    done
}

# power_off HOST...: ends the first process of hosts. The kernel then kills all others.
power_off() {
    local host
    for host; do kill "${init[$host]}"; done
    for host; do
        wait "${supervisor[$host]}" || true
        unset "init[$host]"
    done
}

# on HOST LINE: runs a line of the shell, which must succeed.
on() {
    timeout "$TIMEOUT" nsenter --target "${init[$1]}" --mount --net --pid --uts \
        env -i HOME=/root PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin sh -ec "$2" ||
        fail "$1: exit status $? of: $2"
}

# start HOST COMMAND: starts a daemon.
start() {
    on "$1" "$2 & echo \$! >/run/started" >>"$WORK/$1.log" 2>&1 </dev/null
}

# stop_last HOST: ends the daemon that was started last.
stop_last() {
    on "$1" "kill \$(cat /run/started)"
    await "$1" "test ! -e /proc/\$(cat /run/started)"
}

# await HOST LINE: waits until a line of the shell succeeds.
await() {
    on "$1" "until { $2; } >/dev/null 2>&1; do sleep 0.1; done"
}

# expect HOST LINE OUTPUT: compares the output of a line of the shell.
expect() {
    local output
    output=$(on "$1" "$2")
    [ "$output" = "$3" ] || fail "$1: $2"$'\n'"has printed:"$'\n'"$output"$'\n'"instead of:"$'\n'"$3"
}

# put PATH: writes the standard input to a file of both nodes.
put() {
    local node text
    text=$(cat)
    for node in "${NODES[@]}"; do on "$node" "mkdir -p ${1%/*}; cat >$1" <<<"$text"; done
}

# cluster_conf VERSION [ELEMENTS]: prints a configuration of the two nodes, with a key.
cluster_conf() {
    cat <<END
<cluster name="stored" config_version="$1">
  <cman keyfile="/etc/cluster/key"/>
  <clusternodes>
    <clusternode name="node1" nodeid="1"/>
    <clusternode name="node2" nodeid="2"/>
  </clusternodes>
  ${2:-}
</cluster>
END
}

create_key() {
    on node1 "umask 077; head -c 128 /dev/urandom >/etc/cluster/key"
    cp -p "$WORK/node1/etc/cluster/key" "$WORK/node2/etc/cluster/key"
}

await_members() {
    await "$1" "cman_tool status | grep -x 'Nodes: $2'"
}

# start_cluster [DAEMON]: starts the daemons of both nodes, and waits until they are members.
start_cluster() {
    local node
    for node in "${NODES[@]}"; do start "$node" "${1:-clusterd}"; done
    for node in "${NODES[@]}"; do await_members "$node" 2; done
}

# since RELEASE: whether the archive is of this release or a later one.
since() {
    printf '%s\n' "$1" "$release" | sort --check=quiet --version-sort
}
