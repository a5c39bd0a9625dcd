#!/bin/sh
# Holds the mount namespace of a host. Arguments: its /etc/corosync, and the root directory of another
# system or an empty string. Prints a line when it is ready, and runs until its input ends.
set -e
[ -z "$2" ] || mount --bind "$2/usr" /usr
mount --bind "$1" /etc/corosync
# Corosync must not move itself to another control group of this machine.
for directory in /run /dev/shm /var/lib /var/log /sys/fs/cgroup; do
    mount -t tmpfs -o mode=755 none "$directory"
done
mkdir /run/corosync-qdevice /run/corosync-qnetd /var/lib/corosync /var/log/corosync
# A history adds users and groups to these copies.
for file in passwd group; do
    tee "/run/$file.old" <"/etc/$file" >"/run/$file"
    mount --bind "/run/$file" "/etc/$file"
done
echo ready
read -r _
