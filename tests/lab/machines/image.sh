#!/bin/sh
# image.sh DIR PROGRAMS PACKAGE...: makes DIR/disk, from which virtual machines boot. It has Debian's kernel, these packages,
# the files below `files`, and the tests in the directory PROGRAMS. The Debian system is installed once, and kept in DIR/root.
set -e
here=$(dirname "$0") dir=$1 programs=$2 root=$1/root
shift 2
. /etc/os-release
export DEBIAN_FRONTEND=noninteractive

if [ ! -e "$dir/installed" ]; then
    rm -rf "$root"
    format='$(RELEASE) $(REPO_URI)'
    mirror=$(apt-get indextargets --format "$format" 'Created-By: Packages' | sed -n "s/^$VERSION_CODENAME //p" | head -n 1)
    debootstrap --variant=minbase --include=systemd-sysv,dbus,udev,kmod,iproute2,procps,netbase,initramfs-tools \
        "$VERSION_CODENAME" "$root" "$mirror"
    # The package sources of this host.
    cp -r /etc/apt/apt.conf.d /etc/apt/sources.list.d "$root/etc/apt"
    echo MODULES=list >"$root/etc/initramfs-tools/conf.d/machine"
    printf 'virtio_pci\nvirtio_blk\next4\n' >"$root/etc/initramfs-tools/modules"
fi
# No service starts while packages are installed.
printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d"
chmod +x "$root/usr/sbin/policy-rc.d"
cp /etc/resolv.conf "$root/etc"
mount -t proc proc "$root/proc"
mount -t tmpfs tmpfs "$root/tmp"
trap 'umount "$root/tmp" "$root/proc"' EXIT
cp "$@" "$root/tmp"
chroot "$root" sh -c 'apt-get -q update && apt-get -qy install --no-install-recommends \
    linux-image-amd64 dlm-controld drbd-utils gfs2-utils lvm2-lockd resource-agents psmisc sbd fence-agents \
    postgresql openssh-server iputils-arping && \
    apt-get -qy install --no-install-recommends --reinstall --allow-downgrades /tmp/*.deb && \
    apt-get -qy autopurge && apt-get clean'
: >"$dir/installed"
umount "$root/tmp" "$root/proc"
trap - EXIT
rm "$root/usr/sbin/policy-rc.d"

install -s "$programs/storage" "$programs/kernel" "$root/usr/local/sbin"
cp -r "$here/files/." "$root"
# The journal shows what happened before a machine was reset.
mkdir -p "$root/srv/data" "$root/srv/files" "$root/srv/ext4" "$root/var/log/journal"
install -D "$root/usr/share/doc/fenced/examples/dlm.conf" "$root/etc/dlm/dlm.conf"
chroot "$root" systemctl -q enable machine.service shell.socket booted.service
# Debian enables them. clusterd takes over the name of corosync.service at the first boot.
chroot "$root" systemctl -q disable corosync.service sbd.service sbd_remote.service
# Only one test needs them, and they would slow down each boot.
chroot "$root" systemctl -q disable cluster-witness.service postgresql.service ssh.service
# Emulated processors are slow.
for unit in clusterd fenced; do
    mkdir -p "$root/etc/systemd/system/$unit.service.d"
    printf '[Service]\nEnvironment=CMAN_CLUSTER_TIMEOUT=600\nTimeoutStartSec=600\n' \
        >"$root/etc/systemd/system/$unit.service.d/slow.conf"
done
sed -i 's/usage-count no;$/& cmd-timeout-short 0;/' "$root/etc/drbd.d/global_common.conf"
chroot "$root" systemctl -q mask apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer \
    e2scrub_reap.service fstrim.timer logd.service systemd-update-utmp-runlevel.service
# These links name the newest kernel. An update keeps the previous one.
cp "$root/vmlinuz" "$root/initrd.img" "$dir"
rm -f "$dir/disk"
truncate -s 3G "$dir/disk"
mke2fs -q -F -t ext4 -d "$root" "$dir/disk"
