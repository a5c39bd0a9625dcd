# shellcheck shell=sh
# The verbs of `cluster`, on node1 of two. service:www runs /etc/web on node2, before and after.
set -eu
# ends STATUS TEXT COMMAND...: the command has this exit status, and its last line has this text.
ends() {
    wanted=$1 text=$2 status=0
    shift 2
    "$@" >/run/output 2>&1 || status=$?
    if [ "$status" != "$wanted" ] || ! tail -n 1 /run/output | grep -qF -- "$text"; then
        echo "$*: exit status $status, expected $wanted and: $text"
        cat /run/output
        exit 1
    fi
}

ends 0 'service:www runs on node1' cluster service move www node1
test -e /run/web
ends 0 '"changed":false' cluster service move www node1 --json
ends 0 'service:www runs on node1' cluster service restart www
ends 0 'service:www is disabled' cluster service disable www
test ! -e /run/web
cluster config show | grep -q 'autostart="0"'
cluster status | grep -q '^WARNING 0 of 1 services run'
ends 0 'cluster service enable service:www' cluster service show www
ends 0 'service:www runs on node2' cluster service enable service:www
ends 0 'service:www is frozen' cluster service freeze www
ends 3 'nothing was changed' cluster service move www
ends 0 'service:www runs on node2' cluster service unfreeze www
ends 0 'nothing to change' cluster service change www --ip 192.168.10.100/24 --prefer node2
ends 3 'nothing was changed' cluster fence confirm node2
ends 0 'dry run: nothing was changed' cluster fence node2 --dry-run
ends 0 'no node was fenced' cluster fence history
cluster log | grep -q 'service  *service:www disabled'
cluster log | grep -q 'configuration  version .*service "www" added'

# A file passes the same checks as a command.
cluster config show --passwords >/run/description
sed 's,/etc/web,/etc/wbe,' /run/description >/run/typo
ends 3 'nothing was changed' cluster config restore /run/typo --dry-run
ends 3 'nothing was changed' cluster apply /run/typo
cp /etc/cluster/cluster.conf /run/used
sed 's/config_version="/&9/' /run/typo >/etc/cluster/cluster.conf
script -qec 'cman_tool version -r --dry-run' /dev/null | grep '^cman_tool: warning: node1: service:www: the service could not start'
cp /run/used /etc/cluster/cluster.conf
ends 3 'nothing was changed' env EDITOR='cp /run/typo' TMPDIR=/run cluster config edit
remedy=$(sed -n 's/^ *correct it, then: //p' /run/output)
cp /run/description "${remedy##* }"
ends 0 'nothing to change' sh -c "$remedy"

# A description leaves the modes alone, and its second use changes nothing.
ends 0 'node1 is in standby' cluster standby node1
ends 0 '"changed":false' cluster apply /run/description --json
sed 's,<service ,<service recovery="disable" ,' /run/description >/run/changed
ends 0 '"changed":true' cluster apply /run/changed --json
ends 0 '"changed":false' cluster apply /run/changed --json
ends 0 'the cluster matches' cluster apply /run/description
cluster status --full | grep -q 'node1 is in standby'
ends 0 'node1 is not in standby' cluster unstandby node1

# A node that could not start the service is found, and a move to it is no success.
mv /etc/web /etc/web.away
cluster check | grep -q '^WARNING node1: service:www: the service could not start'
cat >/etc/web <<'END'
#!/bin/sh
case $1 in stop) ;; *) exit 3 ;; esac
END
chmod 755 /etc/web
ends 1 'cluster service show service:www' cluster service move www node1
mv /etc/web.away /etc/web
ends 0 'all enabled services run' cluster wait --services
