# shellcheck shell=bash disable=SC2034
# `cluster-files`: the installed version, its history, backups, and the copies of the files of a host. The second node has missed
# the last version.
FIRST=0.3.0

FILES='<files><host><include path="/srv/own"/></host><group name="site"><include path="/srv/site"/></group></files>'

# Prints the names, types, modes, owners, links and contents of the files of the group.
LISTING="cd /srv/site; find . -printf '%p %y %m %U:%G %l\n' | sort; find . -type f -exec sha256sum {} + | sort"

start_files() {
    for node; do
        # The packages and units of this machine do not belong into an archive.
        on "$node" "cd /usr/local/bin; echo 'echo base-files' >apt-mark; echo 'echo basic.target static -' >systemctl
            sed -i '1i#!/bin/sh' apt-mark systemctl; chmod +x apt-mark systemctl; mkdir -p /srv/site /srv/own"
        start "$node" "cluster-files serve"
    done
    for node; do await "$node" "cluster-files status | grep '^site: ' && ! cluster-files status | grep '$node: '"; done
}

# push NODE VERSION CHANGE
push() {
    local message=
    ! since 0.4.0 || message="-m 'change $2'"
    on "$1" "cd /srv/site; $3; cluster-files push $message; ($LISTING) >/shared/version.$2" >/dev/null
}

has_version() {
    expect "$1" "$LISTING" "$(cat "$WORK/shared/version.$2")"
}

record() {
    cluster_conf 1 "$FILES" | put "$CONF"
    create_key
    start_cluster
    on node2 "mkdir /srv/own; echo 'address of node2' >/srv/own/network"
    start_files "${NODES[@]}"
    push node1 1 "mkdir private; chmod 700 private; echo 1 | tee page old private/secret; ln -s page link; ln old hard
        head -c 2000 /dev/urandom >binary"
    push node2 2 "echo 2 >page; chown 1:1 page; head -c 2100 /dev/urandom >binary"
    await node1 "grep -r 'address of node2' /var/lib/cluster/files/hosts/node2"
    await node1 "test -s /var/lib/cluster/files/hosts/node2/state/inventory"
    stop_last node2
    push node1 3 "echo 3 >page; rm old hard; echo 3 >new; chmod 755 new"
    ! since 0.4.0 || on node1 "cluster-files log >/shared/log"
}

check() {
    start_cluster
    start_files "${NODES[@]}"
    await node2 "cluster-files status"
    for node in "${NODES[@]}"; do
        expect "$node" "cluster-files status" $'site: version 3, 7 files\n  All files are identical.'
        has_version "$node" 3
    done

    expect node1 "cluster-files restore /srv/site/page 1 >/dev/null; cat /srv/site/page" 1
    if since 0.4.0; then
        # Without the backups, only the history has the earlier contents.
        for node in "${NODES[@]}"; do
            await "$node" "cluster-files log | cmp - /shared/log"
            on "$node" "rm -r /var/backups"
        done
        for version in 1 2 3; do
            on node2 "cluster-files revert --force $version" >/dev/null
            for node in "${NODES[@]}"; do has_version "$node" "$version"; done
        done
    else
        push node1 4 true
        has_version node2 4
    fi

    # The second host is replaced by a blank one.
    stop_last node2
    on node2 "rm -r /var/lib/cluster/files /srv/own"
    start_files node2
    on node2 "cluster-files adopt"
    expect node2 "cat /srv/own/network" "address of node2"
}
