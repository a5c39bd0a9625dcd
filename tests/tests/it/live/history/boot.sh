# boot HOME: starts all programs of a node. Each one that ends is added to the file "ended".
# A line in the pipe "shutdown" stops them cleanly.
home=$1
cat /proc/sys/kernel/random/uuid >"$home/boot-id"
mount --bind "$home/boot-id" /proc/sys/kernel/random/boot_id
mount --bind "$home/../agents" /usr/lib/ocf/resource.d
mount --bind "$home/data" /mnt
. "$home/environment"
# A boot empties /run.
(cd "$home" && rm -rf rgmanager.* started-resources witness.grant ready shutdown)
mkfifo "$home/ready" "$home/shutdown"
start() {
    (
        "$@" &
        echo $! >"$home/$1.process"
        wait $!
        echo "$1" >>"$home/ended"
    ) &
}
stop() {
    kill "$(cat "$home/$1.process")"
    until grep -qsx "$1" "$home/ended"; do sleep 0.05; done
}
start clusterd --ready-fd 1 >"$home/ready" 2>>"$home/stderr.log" &
read -r _ <"$home/ready"
! grep -q '<witness' "$CLUSTER_CONF" || start cluster-witness vote
start cluster-files serve
start fenced
fence_tool join -t 30
start rgmanager
read -r _ <"$home/shutdown"
stop rgmanager
stop cluster-files
fence_tool leave
stop fenced
stop clusterd
exec sleep infinity
