# Refuses an upgrade that the running cluster would not survive. "cluster upgrade" runs this on all members, and each
# package before it is unpacked, so it has only the programs of the installed release.
#
# A refusal has the exit status 3, and two lines on stderr: the obstacle and the remedy.
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
lock=${CLUSTER_RUN_DIR:-/run/cluster}/clusterd.lock
or_stop='or stop the cluster and upgrade all nodes (docs/upgrade.md)'

# Prints the items of a flat list or object in the JSON on stdin, one in each line.
items() {
    sed -n "s/.*\"$1\":[[{]\([^]}]*\).*/\1/p" | tr -d '"' | tr , '\n'
}

# A link has two UDP ports at an address of this host. Further ones belong to a link of 0.3, which the daemon of 0.5
# keeps open while a node does not answer on the configured one. Its replies show both as one link.
check_links() {
    # The id in the lock file may be that of another pid namespace.
    pid=$(awk -v inode=":$(stat -c %i "$lock")\$" '$6 ~ inode { print "/proc/" $5 "/fd" }' /proc/locks |
        xargs -I FD find FD -lname '*/clusterd.lock' 2>/dev/null | cut -d / -f 3 | head -n 1)
    sockets=$(readlink "/proc/$pid/fd/"* 2>/dev/null | sed -n 's/^socket:\[\(.*\)\]$/\1/p' | tr '\n' ' ')
    # A link that waits for its address has no ports.
    present=$(printf '%s\n' "$report" | items addresses)
    links=$(timeout 20 cman_tool status --json 2>/dev/null | items node_addresses | grep -cxF -e "$present" || true)
    # State 07 is unconnected. The pattern matches multicast and broadcast addresses, in little-endian words.
    ports=$(cat "/proc/$pid/net/udp" "/proc/$pid/net/udp6" 2>/dev/null | awk -v own=" $sockets" \
        '$4 == "07" && $2 !~ /^......(E.|FF)/ && index(own, " " $10 " ") { print $2 }' | sort -u | wc -l)
    if [ -z "$sockets" ] || { [ "$links" = 0 ] && [ "$ports" != 0 ]; }; then
        echo 'the links of the running daemon cannot be read'
        echo "find the cause with cluster check --here, $or_stop"
    elif [ "$ports" -gt $((2 * links)) ]; then
        echo 'a link also uses the ports of release 0.3, because a node does not answer on the configured ones'
        echo "start all nodes and networks, and open the configured ports in the firewalls, $or_stop"
    fi
}

query() {
    ccs_tool query "$1" 2>/dev/null
}

# Succeeds if the device at this path gives a proof in release 0.6. Otherwise sets $override.
proves() {
    name=$(query "$1/@name")
    common="/cluster/fencedevices/fencedevice[@name=\"$name\"]"
    agent=$(query "$1/@agent" || query "$common/@agent" || echo "fenced_$name")
    if { query "$1/@network_fencing" || query "$common/@network_fencing"; } >/dev/null; then agent=fence_scsi; fi
    case ${agent##*/} in
    fence_dummy | true | echo) attribute=test_only condition='this is a test' ;;
    fence_brocade | fence_cisco_mds | fence_ifmib | fence_mpath | fence_sanbox2 | fence_scsi)
        attribute=cut_off_suffices condition='a second copy of each service is harmless on a node that was cut off'
        ;;
    fence_sbd | fenced_watchdog)
        grep -q '^flags.* hypervisor' /proc/cpuinfo || systemd-detect-virt -q --vm 2>/dev/null || return 0
        attribute=never_paused condition='this virtual machine is never paused, suspended or migrated'
        ;;
    *)
        ! timeout 20 "$agent" -o metadata 2>/dev/null </dev/null | grep -q '<resource-agent' || return 0
        # A missing agent gives no proof in release 0.5 either.
        command -v "$agent" >/dev/null || return 0
        attribute=without_metadata condition="the success of $agent, which prints no metadata, means that the node is off"
        ;;
    esac
    override="only if $condition, give $name $attribute=\"1\""
    { query "$1/@$attribute" || query "$common/@$attribute"; } | grep -qixE '1|y|yes|on|true|enabled'
}

# Fails if this node has fence devices, and none of them would give a proof.
check_fencing() {
    node=$(timeout 20 cman_tool status 2>/dev/null | sed -n 's/^Node name: //p')
    override=
    for method in 1 2 3 4 5 6 7 8; do
        for device in 1 2 3 4 5 6 7 8; do
            path="/cluster/clusternodes/clusternode[@name=\"$node\"]/fence/method[$method]/device[$device]"
            query "$path/@name" >/dev/null || break
            if proves "$path"; then return 0; fi
        done
    done
    [ -n "$override" ] || return 0
    echo "no fence method of $node would give a proof, so its services would not fail over (docs/fencing.md)"
    echo "add a device that switches it off; or, $override with: cluster config edit --force"
    return 1
}

# Fails if the members are quorate only by a setting that release 0.6 ignores. The rule is that of
# confdb/src/cluster/voting/expected.rs. The dump has one tag in each line.
check_votes() {
    { timeout 20 cman_tool status || true; timeout 20 ccs_config_dump -r || true; } 2>&1 | awk -v or_stop="$or_stop" '
        function get(name, otherwise) {
            return match($0, " " name "=\"[^\"]+") ? substr($0, RSTART + length(name) + 3, RLENGTH - length(name) - 3) : otherwise
        }
        function refuse(what, remedy) { print what; print remedy ", " or_stop; exit 1 }
        /^Total votes:/ { total = $3 }
        /^Quorum:/ { quorate = !/blocked/ }
        /started without a configuration/ { unconfigured = 1 }
        /^<\/cluster>/ { complete = 1 }
        /^\t<cman / { two_node = tolower(get("two_node")) ~ /^(1|y|yes|on|true|enabled)$/; expected = get("expected_votes", 0) + 0 }
        /^\t<quorumd/ { disk = get("votes", -1) + 0 }
        /^\t\t<device/ { device = get("votes", 0) }
        /^\t\t<clusternode / { nodes++; sum += get("votes", 1) }
        END {
            if (unconfigured) exit
            if (!complete || total == "") refuse("the running configuration cannot be read", "find the cause with ccs_config_dump -r")
            all = sum + device + (disk < 0 ? sum - 1 : disk)
            is_unsafe = two_node ? nodes > 2 : int((expected ? expected : sum + device) / 2) < int(all / 2)
            if (is_unsafe && quorate && 2 * total <= all)
                refuse("the members have " total " of " all " votes, and would lose their quorum: release 0.6 " \
                    "ignores two_node with more nodes, and an expected_votes that is too low",
                    "start the absent nodes, or remove them from the configuration")
        }'
}

# Prints a value from the credentials of the witness, as client/witness/src/credentials.rs reads it.
credential() {
    sed -n "s/^[[:space:]]*\(export \)*[[:space:]]*$1[[:space:]]*=[[:space:]]*[\"']\?\([^\"'[:space:]]*\).*/\2/Ip" "$credentials" \
        2>/dev/null | head -n 1
}

# Fails if release 0.6 would refuse the store of the witness, and so give this node no vote. The rule is that of
# client/witness/src/store/transport.rs. The request has no credentials, because a refusal also names the server.
check_store() {
    cluster-witness --version 2>/dev/null | grep -q ' 0\.5\.' || return 0
    witness=/cluster/witness
    query "$witness/@url" >/dev/null || witness=/cluster/quorum/device/witness
    endpoint=$(query "$witness/@endpoint") || return 0
    conf=$(printf '%s\n' "$report" | sed -n 's/.*"conf_path":"\([^"]*\)".*/\1/p')
    credentials=$(dirname "${conf:-/etc/cluster/cluster.conf}")/witness.credentials
    [ -n "$endpoint" ] && [ "$(credential assume_synced)" != yes ] || return 0
    if ! command -v curl >/dev/null; then
        echo 'the store of the witness cannot be checked without curl'
        echo 'install the package curl'
        return 1
    fi
    bucket=$(query "$witness/@url" | cut -d / -f 3)
    url=$(echo "$endpoint" | sed 's,/*$,/,')$bucket
    [ "$(credential addressing_style)" != virtual ] || url=$(echo "$endpoint" | sed "s,://,://$bucket.,")
    headers=$(env -i PATH="$PATH" https_proxy="$(credential https_proxy)" no_proxy="$(credential no_proxy)" \
        curl -q -gs -m 15 -D - -o /dev/null --suppress-connect-headers --url "$url") || true
    refused=$(printf '%s\n' "$headers" | sed -n 's/^[Ss]erver: *\(SeaweedFS\|MinIO\).*/\1/p')
    if [ -z "$headers" ]; then
        echo "the store of the witness cannot be checked, because $endpoint does not reply"
        echo 'repair the store, or first run: cluster witness remove'
    elif [ -n "$refused" ]; then
        echo "the witness is in $refused, which replies before it has synced a write: an upgraded node would get no vote"
        echo "move it with: cluster witness add URL; or, to accept the risk, add ASSUME_SYNCED=yes to $credentials on each node"
    else
        return 0
    fi
    return 1
}

# Prints the obstacle and its remedy, if there is one, and fails if waiting cannot remove it. The running daemons
# count: with Pacemaker, they can be older than their packages.
check() {
    report=$(echo '{}' | timeout 20 cluster look 2>/dev/null || true)
    daemon=$(printf '%s\n' "$report" | sed -n 's/.*"daemon":{"release":/"release":/p')
    releases=$(printf '%s\n' "$daemon" | items releases)
    old=$(printf '%s\n' "$releases" | sed -n 's/^\(.*\):\(0\.[0-4]\.[^:]*\)$/\1 (\2)/p' | paste -sd ' ')
    known=$(printf '%s\n' "$releases" | sed -n 's/:[0-9][0-9]*\.[0-9][^:]*$//p')
    unknown=$(printf '%s\n' "$daemon" | items members | grep -vxF -e "$known" | paste -sd ' ')
    if [ -n "$old" ]; then
        echo "a running member is older than release 0.5: $old"
        echo "upgrade it to 0.5 first and restart its daemon, $or_stop"
        return 1
    elif [ -z "$known" ] || [ -n "$unknown" ]; then
        echo "the release of a running member cannot be read: ${unknown:-this node}"
        echo "if it is older than 0.5, upgrade it to 0.5 first; else try again, $or_stop"
    else
        check_store || return 1
        case $daemon in '"release":"0.5.'*) check_fencing && check_votes && check_links ;; esac
    fi
}

# The daemon holds the lock while it runs. After a node has joined, its release and its links take a few seconds.
deadline=$(($(date +%s) + 10))
while [ -e "$lock" ] && ! flock --shared --nonblock "$lock" true; do
    obstacle=$(check) || deadline=0
    [ -n "$obstacle" ] || break
    if [ "$(date +%s)" -ge "$deadline" ]; then
        printf '%s\n' "$obstacle" >&2
        exit 3
    fi
    sleep 1
done
