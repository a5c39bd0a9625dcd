# boot.sh NAME DIRECTORY LAYERS [WORD...]: starts systemd on a host. Its root file system consists of the
# layers with DIRECTORY/own on top. The WORDs are its kernel command line. All hosts have the same /shared.
set -e
name=$1 dir=$2 layers=$3
shift 3
mount --make-rprivate /
mount -t proc proc /proc
mkdir -p "$dir/own" "$dir/work" "$dir/root" "${dir%/*}/shared"
mount -t overlay overlay -o "lowerdir=$layers,upperdir=$dir/own,workdir=$dir/work" "$dir/root"
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mkdir -p "/sys/fs/cgroup/$name"
echo 0 > "/sys/fs/cgroup/$name/cgroup.procs"
exec systemd-nspawn --quiet --boot --directory="$dir/root" --machine="$name" --register=no \
    --keep-unit --network-namespace-path=/proc/self/ns/net --resolv-conf=off --timezone=off \
    --link-journal=no --console=pipe --capability=CAP_IPC_LOCK \
    --system-call-filter="fanotify_init fanotify_mark" --bind="$dir/up:/up" \
    --bind="${dir%/*}/shared:/shared" "$@"
