#!/bin/sh
# A promotable OCF agent that logs its actions in a directory of all hosts. With a file veto.HOST,
# a secondary must not be promoted. A demotion restarts the instance, as that of PostgreSQL does.
# With a file slow, a start takes some seconds, and a promotion longer. With broken.HOST, that fails.
dir=$OCF_RESKEY_dir
role=$dir/role.$(cat /proc/sys/kernel/random/boot_id)
case $1 in
meta-data)
    echo '<resource-agent name="db"><parameters><parameter name="dir"/></parameters><actions>'
    echo '<action name="promote"/><action name="demote"/>'
    echo '<action name="monitor" interval="1s" timeout="60s"/></actions></resource-agent>'
    ;;
monitor)
    echo "$CLUSTER_PRIMARY" >"$dir/primary.$(hostname)"
    status=$(cat "$role" 2>/dev/null || echo 7)
    [ "$status" = 0 ] && [ -e "$dir/veto.$(hostname)" ] && echo "it lags" >&2 && exit 190
    exit "$status"
    ;;
start)
    [ ! -e "$dir/slow" ] || sleep 5
    echo 0 >"$role"
    ;;
stop) rm -f "$role" ;;
promote)
    [ ! -e "$dir/slow" ] || sleep 8
    [ ! -e "$dir/broken.$(hostname)" ] || exit 1
    echo 8 >"$role"
    ;;
demote)
    rm "$role"
    # Longer than the interval of the monitor.
    sleep 1.5
    ip address | grep -q 192.168.10.101 || echo "demote without the address" >>"$dir/log"
    echo 0 >"$role"
    ;;
esac
case $1 in start | stop | promote | demote) echo "$1 $(hostname)" >>"$dir/log" ;; esac
