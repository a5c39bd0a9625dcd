# packaging/rpm builds this from the files that packaging/stage has installed. The scriptlets follow the
# maintainer scripts in debian/, except that an installation starts nothing, as is usual with RPM.

%define _build_name_fmt %%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm
%define _build_id_links none
%define debug_package %{nil}
%define __os_install_post %{nil}

# Programs for Corosync still require its libraries, so that the way back is open.
%define __provides_exclude_from ^/usr/lib64/clusterd/
%define __requires_exclude_from ^/usr/(share|lib64/pkgconfig)/|\\.so$

%define reload_units [ ! -d /run/systemd/system ] || systemctl daemon-reload || :

# Fails the removal of a package while Pacemaker or a corosync.conf runs on clusterd.
%define refuse_while_used %{expand:
if [ "$1" = 0 ] && [ -d /run/systemd/system ] &&
    grep -aqs '^/usr/sbin/clusterd' "/proc/$(systemctl show corosync.service -P MainPID)/cmdline" &&
    { [ "$(systemctl show corosync.service -P Id)" = corosync.service ] ||
        systemctl --quiet is-active pacemaker.service; }; then
    echo 'clusterd: not removed, because the cluster on this host runs on it. Switch back to Corosync first:' >&2
    echo '  cluster engine corosync       # or stop the cluster here: systemctl stop corosync' >&2
    exit 1
fi}

# label PROGRAMS, unlabel PROGRAMS: the programs that the policy of RHEL knows from CMAN run in cluster_t, too.
%define label() %{expand:
if selinuxenabled 2>/dev/null; then
    for program in %*; do
        file=$(realpath "/usr/sbin/$program")
        semanage fcontext --add -f f -t cluster_exec_t "$file" 2>/dev/null ||
            semanage fcontext --modify -f f -t cluster_exec_t "$file" || :
        restorecon "$file" || :
    done
fi}
%define unlabel() %{expand:
if [ "$1" = 0 ] && selinuxenabled 2>/dev/null; then
    for program in %*; do
        semanage fcontext --delete -f f "$(realpath "/usr/sbin/$program")" || :
    done
fi}

Name: clusterd
Version: %{cluster_version}
Release: 1
Summary: Cluster membership, ordering and quorum
License: MIT OR Apache-2.0
Requires: libcluster1 >= %{version}
Recommends: corosync

%description
Gives all nodes of a high-availability cluster the same view of membership and
quorum. Programs for Corosync, such as Pacemaker, run on it unmodified. Corosync
stays installed, and keeps running until "cluster engine clusterd" replaces it.

%package -n fenced
Summary: Prove that lost cluster nodes have stopped
Requires: clusterd >= %{version}
Requires(post): (policycoreutils-python-utils if selinux-policy-targeted)
Recommends: fence-agents-all, ipmitool

%description -n fenced
Powers lost nodes off with the fence agents of cluster.conf, or waits for their
watchdogs. cluster-lock runs a command on one node at a time.

%package -n qdiskd
Summary: Quorum disk for a cluster
Requires(post): (policycoreutils-python-utils if selinux-policy-targeted)
Requires: clusterd >= %{version}

%description -n qdiskd
Shared storage that adds votes to one part of a cluster.

%package -n cluster-witness
Summary: Third vote for a cluster of two hosts
Recommends: ca-certificates

%description -n cluster-witness
Gives a node the vote of a witness that remembers which hosts are current. The
witness is a bucket, or the server in this package, which runs only when enabled.

%package -n cluster-files
Summary: Identical files on all nodes of a cluster
Requires: clusterd >= %{version}, diffutils

%description -n cluster-files
Shows which files differ between nodes, and distributes changes to all nodes or
none. Imports the configuration of csync2.

%package -n cluster-monitor
Summary: Web page, Prometheus metrics and hooks for a cluster
Requires: clusterd >= %{version}
Recommends: ca-certificates

%description -n cluster-monitor
Shows members, votes, network and fencing, and sends events to programs and web
addresses. The web page runs only when it is enabled.

%package -n rgmanager
Summary: Services that survive their machine
Requires: fenced >= %{version}
Recommends: resource-agents, iputils, psmisc

%description -n rgmanager
Runs the services of cluster.conf, each on one node of the cluster.

%package -n libcluster1
Summary: Corosync's and CMAN's client libraries for clusterd

%description -n libcluster1
Programs linked with libcman or libccs use these libraries. Programs for
Corosync use them while clusterd is selected.

%package -n libcluster-devel
Summary: Headers of Corosync's and CMAN's client libraries
Requires: libcluster1 = %{version}-%{release}
Conflicts: corosynclib-devel

%description -n libcluster-devel
Needed to build programs that use libcpg, libquorum, libvotequorum, libcmap,
libcfg, libcman or libccs.

%install
for root in %{stage}/*/; do
    cp -a "$root." %{buildroot}
done

# Each package guards its upgrade, because RPM continues with the other packages after a refusal.
%pre
[ "$1" != 1 ] || exit 0
%include %{guard}

%pre -n fenced
[ "$1" != 1 ] || exit 0
%include %{guard}

%pre -n qdiskd
[ "$1" != 1 ] || exit 0
%include %{guard}

%pre -n cluster-witness
[ "$1" != 1 ] || exit 0
%include %{guard}

%pre -n cluster-files
[ "$1" != 1 ] || exit 0
%include %{guard}

%pre -n cluster-monitor
[ "$1" != 1 ] || exit 0
%include %{guard}

%pre -n rgmanager
[ "$1" != 1 ] || exit 0
%include %{guard}

%pre -n libcluster1
[ "$1" != 1 ] || exit 0
%include %{guard}

%pre -n libcluster-devel
[ "$1" != 1 ] || exit 0
%include %{guard}

%post
# An upgrade keeps the mode of an edited file, and of its copies.
grep -ls 'BINDPWD *= *"*[^" ]' /etc/default/cman* /etc/sysconfig/cman* | xargs -r -d '\n' chmod o= || :
if selinuxenabled 2>/dev/null; then
    semodule --priority 200 --install /usr/share/selinux/packages/clusterd.cil &&
        restorecon -Ri /usr/lib/systemd/system /run/cluster /var/log/cluster || :
fi
# Enabling clusterd.service would replace corosync.service.
[ "$1" != 1 ] || systemctl --quiet --no-reload enable cman-quorum.service cman.target || :
%{reload_units}

# The daemon restarts when all packages are upgraded, unless that would stop Pacemaker.
%posttrans
# The module may have been installed after the programs of the other packages.
! selinuxenabled 2>/dev/null || restorecon -i \
    $(ls -d /usr/sbin/* | grep -E '/(clus|cman_|ccs_|rg_test|rgmanager)|confdb|fenced|objctl|qdisk') || :
[ -d /run/systemd/system ] || exit 0
if systemctl --quiet is-active clusterd.service && ! systemctl --quiet is-active pacemaker.service; then
    systemctl restart clusterd.service || :
elif grep -aqs '^/usr/sbin/clusterd' "/proc/$(systemctl show corosync.service -P MainPID)/cmdline"; then
    if systemctl --quiet is-active pacemaker.service; then
        echo 'clusterd: the running daemon was not restarted, because Pacemaker depends on it.'
        echo 'To use the new release on all nodes, without stopping a resource: cluster upgrade [PACKAGE FILES]'
    else
        echo 'clusterd: the running daemon was not restarted, because programs on this host depend on it.'
        echo 'To use the new release, restart both when services may stop: systemctl restart corosync'
    fi
fi

%preun
%{refuse_while_used}
if [ "$1" = 0 ]; then
    [ ! -d /run/systemd/system ] || systemctl stop cman.target clusterd.service || :
    systemctl --quiet --no-reload disable cman-quorum.service cman.target || :
fi

# From now on, corosync.service starts Corosync, and programs use its libraries.
%postun
if [ "$1" = 0 ]; then
    unit=/etc/systemd/system/corosync.service
    case $(readlink "$unit") in */clusterd.service) rm -f "$unit" ;; esac
    rm -f "$unit.d/clusterd.conf" "$unit.d/corosync" /etc/ld.so.conf.d/00-clusterd.conf
    rm -f /etc/systemd/system/pacemaker.service.wants/cluster-fence-watch.service
    rmdir "$unit.d" 2>/dev/null || :
    ldconfig
    ! selinuxenabled 2>/dev/null || semodule --priority 200 --remove clusterd || :
    %{reload_units}
fi

%post -n libcluster1
ldconfig

# RPM continues with the other packages after a refusal.
%preun -n libcluster1
%{refuse_while_used}

%postun -n libcluster1
ldconfig

# enable_once UNIT, stop_at_removal UNITS, restart_at_upgrade UNITS
%define enable_once() [ "$1" != 1 ] || systemctl --quiet --no-reload enable %* || :; %{reload_units}
%define stop_at_removal() [ "$1" != 0 ] || systemctl --quiet disable --now %* || :
%define restart_at_upgrade() [ "$1" = 0 ] || [ ! -d /run/systemd/system ] || systemctl try-restart %* || :

%post -n fenced
%label fenced fence_node fence_tool
%enable_once fenced.service

%preun -n fenced
%stop_at_removal fenced.service cluster-memory-root.service

%postun -n fenced
%unlabel fenced fence_node fence_tool
%restart_at_upgrade fenced.service cluster-memory-root.service

%post -n qdiskd
%label qdiskd
%enable_once qdiskd.service

%preun -n qdiskd
%stop_at_removal qdiskd.service

%postun -n qdiskd
%unlabel qdiskd

%post -n cluster-witness
%enable_once cluster-witness.service

%preun -n cluster-witness
%stop_at_removal cluster-witness.service cluster-witness-server.service

%postun -n cluster-witness
%restart_at_upgrade cluster-witness.service cluster-witness-server.service

%post -n cluster-files
%enable_once cluster-files.service

%preun -n cluster-files
%stop_at_removal cluster-files.service

%postun -n cluster-files
%restart_at_upgrade cluster-files.service

%post -n cluster-monitor
# An upgrade keeps the mode of an edited file, and of its copies.
grep -ls 'HOOKS *=.*http' /etc/default/cluster-monitor* /etc/sysconfig/cluster-monitor* | xargs -r -d '\n' chmod o= || :
%enable_once cluster-alerts.service

%preun -n cluster-monitor
%stop_at_removal cluster-monitor.service cluster-actions.service cluster-alerts.service

%postun -n cluster-monitor
%restart_at_upgrade cluster-monitor.service cluster-actions.service cluster-alerts.service

%post -n rgmanager
%enable_once rgmanager.service
# The new program adopts the running services without interrupting them.
if [ "$1" != 1 ] && systemctl --quiet is-active rgmanager.service; then
    systemctl reload rgmanager.service || :
fi
[ "$1" = 1 ] || systemctl reload 'cluster-postgresql@*.service' || :

%preun -n rgmanager
%stop_at_removal rgmanager.service

# Units and virtual machines that rgmanager kept from starting start again as configured.
%postun -n rgmanager
if [ "$1" = 0 ]; then
    for file in /etc/systemd/system/*.d/50-rgmanager*.conf; do
        [ -e "$file" ] || continue
        rm -f "$file"
        rmdir --ignore-fail-on-non-empty "$(dirname "$file")"
    done
    for link in /etc/libvirt/qemu/autostart/*.xml.rgmanager; do
        [ ! -h "$link" ] || mv "$link" "${link%%.rgmanager}"
    done
    %{reload_units}
fi

%files -f %{stage}/clusterd.files
%files -n fenced -f %{stage}/fenced.files
%files -n qdiskd -f %{stage}/qdiskd.files
%files -n cluster-witness -f %{stage}/cluster-witness.files
%files -n cluster-files -f %{stage}/cluster-files.files
%files -n cluster-monitor -f %{stage}/cluster-monitor.files
%files -n rgmanager -f %{stage}/rgmanager.files
%files -n libcluster1 -f %{stage}/libcluster1.files
%files -n libcluster-devel -f %{stage}/libcluster-dev.files
