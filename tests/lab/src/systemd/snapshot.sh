# snapshot.sh NAME DIRECTORY: copies DIRECTORY/own to DIRECTORY/snapshot, while the control group NAME is frozen.
set -e
group=/sys/fs/cgroup/$1 dir=$2
mount --make-rprivate /
mount -t cgroup2 cgroup2 /sys/fs/cgroup
rm -rf "$dir/snapshot"
trap 'echo 0 >"$group/cgroup.freeze"' EXIT
echo 1 >"$group/cgroup.freeze"
timeout 60 sh -c 'until grep -qx "frozen 1" "$1"; do sleep 0.01; done' sh "$group/cgroup.events"
cp -a "$dir/own" "$dir/snapshot"
