# boot HOME: boots a host after it was powered on.
home=$1
cat /proc/sys/kernel/random/uuid >"$home/boot-id"
mount --bind "$home/boot-id" /proc/sys/kernel/random/boot_id
test ! -e "$home/machine-id" || mount --bind "$home/machine-id" /etc/machine-id
. "$home/environment"
test -p "$home/ready" || mkfifo "$home/ready"
clusterd --ready-fd 1 >"$home/ready" 2>>"$home/stderr.log" &
read -r said <"$home/ready" && test "$said" = ready || echo "clusterd: $said"
fenced &
# As in fenced.service: one of two nodes waits for the other.
cman_tool status | grep -q '^Flags:.* 2node ' && delay='-m 45'
fence_tool join -t 30 $delay
# Further programs of the host.
test ! -e "$home/also" || . "$home/also"
exec sleep infinity
