# make.sh LAYER TREE RELEASE MIRROR PACKAGES: creates the root file system of a host in LAYER/own. Without
# a TREE it is a complete RELEASE with these packages. With a TREE it contains only the changes that the
# packages make to it. TREE may have several layers, separated by colons, the uppermost first.
set -e
layer=$1 tree=$2 release=$3 mirror=$4 packages=$5
root=$layer/root
mkdir -p "$layer/own" "$layer/work" "$root" "$layer/none"
mount --make-rprivate /
# Disables the syncs of the installer, which take minutes. One at the end is enough.
mount -t overlay overlay \
    -o "volatile,lowerdir=${tree:-$layer/none},upperdir=$layer/own,workdir=$layer/work" "$root"
if [ -z "$tree" ]; then
    # Neither a mirror nor packages have blanks in them.
    debootstrap --variant=minbase --include="$(echo $packages | tr ' ' ,)" "$release" "$root" $mirror
else
    cp /etc/resolv.conf "$root/etc/resolv.conf"
    export DEBIAN_FRONTEND=noninteractive RUNLEVEL=1
    chroot "$root" apt-get -q update
    chroot "$root" apt-get -qy install --no-install-recommends $packages
    chroot "$root" apt-get clean
    if [ -e "$root/usr/sbin/pacemakerd" ]; then
        # A test installs them again without a network.
        mkdir -p "$root/root/corosync"
        chroot "$root" sh -c 'cd /root/corosync &&
            apt-get -q download corosync libcfg7 libcmap4 libcpg4 libquorum5 libvotequorum8'
        # No service is enabled. Tests enable those that they need.
        chroot "$root" systemctl disable pacemaker corosync corosync-qdevice corosync-notifyd dlm ssh
    fi
    if [ -d "$layer/own/usr/lib/postgresql" ]; then
        # A test installs the server again without a network.
        mkdir -p "$root/root/postgresql"
        chroot "$root" sh -c 'cd /root/postgresql && apt-get -q download postgresql-$(ls /usr/lib/postgresql)'
    fi
    rm "$root/etc/resolv.conf"
fi
sync --file-system "$layer/own"
