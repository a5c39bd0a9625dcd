#!/bin/sh
# A promotable OCF agent that is also the oracle for an old primary.
#
# Each promotion begins a term, and so does "write HOST..." on the primary if these hosts run their
# instances. The data of an instance is the last term that it has run in, beside the primary. The
# promotion of an instance with an earlier term is a violation, unless the file "consent" exists. So
# is a second primary.
dir=$OCF_RESKEY_dir
home=$dir/$(hostname)
number() { cat "$1" 2>/dev/null || echo 0; }
store() { echo "$2" >"$1.new" && mv "$1.new" "$1"; }
# The directories of the hosts whose instance has a role that matches this pattern.
running() {
    for other in "$dir"/iscsi*; do
        grep -qsx on "$other/power" && grep -qsx "$1" "$other/role" && echo "$other"
    done
}
begin_term() {
    for instance in $(running '[08]'); do store "$instance/data/term" $((term + 1)); done
    store "$dir/term" $((term + 1))
}
case $1 in
meta-data)
    echo '<resource-agent name="db"><parameters><parameter name="dir"/></parameters><actions>'
    echo '<action name="promote"/><action name="demote"/>'
    echo '<action name="monitor" interval="30s" timeout="60s"/></actions></resource-agent>'
    exit 0
    ;;
monitor) exit "$(cat "$home/role" 2>/dev/null || echo 7)" ;;
start | stop | promote | demote | write) ;;
*) exit 0 ;;
esac
exec 7>"$dir/agent.lock"
flock 7
term=$(number "$dir/term")
echo "$(date +%T.%3N) $1 $(hostname), term $(number "$home/data/term") of $term" >>"$dir/journal"
case $1 in
start)
    for primary in $(running 8); do store "$home/data/term" "$(number "$primary/data/term")"; done
    store "$home/role" 0
    ;;
stop) rm -f "$home/role" ;;
demote) store "$home/role" 0 ;;
write)
    shift
    for host; do running '[08]' | grep -qx "$dir/$host" || exit 0; done
    [ "$(running 8)" != "$home" ] || begin_term
    ;;
promote)
    [ "$(number "$home/data/term")" -ge "$term" ] || [ -e "$dir/consent" ] ||
        echo "$(hostname) was promoted, and has missed term $term" >>"$dir/violations"
    running 8 | grep -vx "$home" | sed "s/^/$(hostname) was promoted beside /" >>"$dir/violations"
    # No node can notice a loss within the token timeout, so these instances are still listed.
    # Synchronous replication would hold each write back for them.
    for other in "$dir"/iscsi*; do
        [ -n "$(find "$other" -maxdepth 1 -name power -newermt '-1 second')" ] || continue
        # A device writes both files, also for a host that has been off for long.
        [ -z "$(find "$other" -maxdepth 1 -name stopped-by -newermt '-3 seconds')" ] || continue
        grep -qsx off "$other/power" && grep -qsx 0 "$other/role" || continue
        [ "$(number "$other/data/term")" != "$term" ] || store "$other/data/term" $((term + 1))
    done
    begin_term
    store "$home/role" 8
    ;;
esac
