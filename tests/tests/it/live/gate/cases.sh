# shellcheck shell=sh
# Cases for the first node of cluster.conf, separated by empty lines. Each one starts with that configuration.
set -eu
# gives STATUS TEXT COMMAND...: the command has this exit status, prints this text, and no secret.
gives() {
    wanted=$1 text=$2 status=0
    shift 2
    "$@" >output 2>&1 || status=$?
    if [ "$status" != "$wanted" ] || ! grep -qF -- "$text" output || grep -q S3cret output; then
        echo "$*: exit status $status, expected $wanted and: $text"
        cat output
        exit 1
    fi
}
# refused TEXT SCRIPT: all commands that take a whole text refuse the one that sed makes.
refused() {
    sed "$2" first >changed
    gives 3 "$1" cluster apply changed
    gives 3 "$1" cluster config restore ./changed
    gives 3 "$1" env EDITOR='cp changed' TMPDIR=. cluster config edit
}

# Before each case.
test -e first || cp "$CLUSTER_CONF" first
cluster config restore ./first --force >/dev/null 2>&1
cluster service enable www >/dev/null

# A port that is off belongs to another machine.
gives 3 'this port is not its own' cluster fence change strip --node iscsi2:5 --force
refused 'this port is not its own' 's/port="2"/port="5"/'
gives 0 'WARNING iscsi2: strip reports "off"' cluster apply changed --force

# A member has switched on its port of a storage switch, but has no key on a new disk.
for kind in switch disk; do
    target=$(test $kind = disk && echo 1 || echo 0)
    sed "s,<actions>,&<action name=\"on\" automatic=\"1\" on_target=\"$target\"/>," fence_strip >fence_$kind && chmod +x fence_$kind
done
gives 3 'this port is not its own' cluster fence add san --agent "$PWD/fence_switch" --node iscsi2:5 password=S3cret cut_off_suffices=1 --dry-run
gives 0 'dry run' cluster fence add san --agent "$PWD/fence_disk" --node iscsi2:5 password=S3cret cut_off_suffices=1 --dry-run
refused 'this port is not its own' 's,fence_strip",fence_switch" cut_off_suffices="1",; s,port="2"/></method></fence>,port="5"/></method></fence><unfence><device name="strip" port="5" action="on"/></unfence>,'

# Two nodes share a port.
refused 'PROBLEM' 's/port="2"/port="1"/'

# The password is wrong.
echo other >password
sed 's/password="S3cret"/password_file="password"/' first >changed
gives 0 'strip does not work from here' cluster apply changed

# The agent is missing, or does not get its arguments.
refused 'there is no fence agent' 's/fence_strip/fence_other/'
refused 'has no argument colour' 's/username=/colour="red" &/'
refused 'needs password' 's/password="S3cret"//'

# An alert has no program.
refused 'PROBLEM iscsi1' 's,<rm>,<alerts><alert path="/no/program"/></alerts>&,'

# An alert has no receiver.
refused 'an alert needs a path' 's,<rm>,<alerts><alert path="notify"/></alerts>&,'

# The order of fence methods has a meaning.
methods() { sed "s,<method name=\"1\"><device name=\"strip\" port=\"1\"/></method>,$1," first >changed; }
backup='<method name="2"><device name="strip" port="3"/></method>'
methods "&$backup" && gives 0 '"changed":true' cluster apply changed --json
methods "$backup&" && gives 0 '"changed":true' cluster apply changed --json
gives 0 '"changed":false' cluster apply changed --json

# A new node runs, and its port is off. This ssh reaches every host.
node='<clusternode name="iscsi3" nodeid="3"><fence><method name="1"><device name="strip" port="5"/></method></fence></clusternode>'
sed "s,</clusternodes>,$node&,; /two_node/d" first >changed
printf '#!/bin/sh\nprintf "\\036"\n' >reach && chmod +x reach
gives 3 'this port is not its own' env CLUSTER_SSH="$PWD/reach" cluster apply changed

# A frozen service would keep running.
gives 0 frozen cluster service freeze www
trap 'cluster service unfreeze www' EXIT
refused 'service:www is frozen, and would keep running' '/<service /d'
sed 's/nodeid="."/& standby="1"/' first >changed
gives 3 'service:www is frozen, and stays' env EDITOR='cp changed' TMPDIR=. cluster config edit

# A change of a frozen service takes effect with the remedy.
sed 's/^start) /&sleep 1; /' job >next && chmod +x next
gives 0 frozen cluster service freeze www
trap 'clusvcadm -U www >/dev/null 2>&1 || :' EXIT
gives 0 'its resources do not change yet' cluster service change www --script "$PWD/next"
sh -c "$(grep -o -m 1 'cluster service unfreeze [^ ]*' output)"
test -e next.iscsi1

# An operator has stopped a service.
clusvcadm -s www >/dev/null
gives 0 'service:www is stopped, although it starts by itself' cluster apply first

# A service would keep running in maintenance mode.
gives 0 'maintenance mode is on' cluster maintenance on
sed '/<service /d' first >changed
gives 3 'would keep running until the maintenance ends' cluster apply changed
gives 0 'maintenance mode is off' cluster maintenance off

# A change in maintenance mode takes effect with the remedy.
cp job later
gives 0 'maintenance mode is on' cluster maintenance on
gives 0 'do not change until the maintenance ends' cluster service change www --script "$PWD/later"
sh -c "$(grep -o -m 1 'cluster maintenance off' output)"
ls later.iscsi? >/dev/null

# The order of patterns has a meaning.
patterns() { sed "s,<rm>,<files><group name=\"g\">$1</group></files>&," first >changed; }
patterns '<exclude path="/srv/a/b"/><include path="/srv/a"/>' && gives 0 '"changed":true' cluster apply changed --json
patterns '<include path="/srv/a"/><exclude path="/srv/a/b"/>' && gives 0 '"changed":true' cluster apply changed --json

# Unknown words.
refused 'cluster has no element RM' 's/<rm>/<RM><\/RM>&/'
refused 'service has no attribute colour' 's/<service /&colour="red" /'
gives 0 'the cluster matches' cluster apply changed --force

# A description that drops autostart starts the service again.
sed 's/<service /&autostart="0" /' first >changed
gives 0 'service:www runs, and will not start' cluster apply changed
clusvcadm -d www >/dev/null
gives 0 '"changed":true' cluster apply first --json
gives 0 'service:www: started' cluster service show www
test "$(grep -c autostart "$CLUSTER_CONF")" = 0
gives 0 'service:www is disabled' cluster service disable www
gives 0 '"changed":false' cluster apply first --json

# A description that drops autostart also starts a service that was disabled under it.
sed 's/<service /&autostart="0" /' first >changed
gives 0 'service:www runs, and will not start' cluster apply changed
gives 0 'service:www is disabled' cluster service disable www
gives 0 '"changed":true' cluster apply first --json
gives 0 'service:www: started' cluster service show www

# A description that drops autostart starts a stopped service, or warns that it cannot.
sed 's/<service /&autostart="0" /' first >changed
cluster apply changed >/dev/null 2>&1
clusvcadm -s www >/dev/null
gives 0 '"changed":true' cluster apply first --json
gives 0 'service:www: started' cluster service show www
cluster apply changed >/dev/null 2>&1
clusvcadm -s www >/dev/null
gives 0 frozen cluster service freeze www
gives 0 'service:www is stopped, although it starts by itself' cluster apply first
cluster service unfreeze www >/dev/null

# An interrupted apply has left a service disabled. The next one names the remedy.
clusvcadm -d www >/dev/null
gives 0 'service:www is disabled, although it starts by itself' cluster apply first
remedy=$(grep -o -m 1 'cluster service enable [^ ]*' output)
sh -c "$remedy"
gives 0 'service:www: started' cluster service show www

# A service that stops is named.
sed '/<service /d' first >changed
gives 0 'service:www stops' cluster apply changed

# Secrets.
sed 's/username=/token="S3cret" hexadecimal_kg="S3cret" &/; s/<rm>/<!-- passwd="S3cret" -->&/
    s,</rm>,<resources><netfs name="n" host="h" export="/" mountpoint="/n" options="password=S3cret"/></resources>&,' first >changed
gives 0 'token="(hidden, new)"' cluster apply changed --dry-run
gives 0 'hidden, new' cluster apply changed --json
gives 0 'options="password=(hidden)"' cluster config show
cp output shown
gives 3 'a copy without its passwords' cluster config restore ./shown
gives 0 'token "(hidden)"' cluster config list
gives 0 'token "(hidden)"' cluster log

# Password files.
for content in '' '\nS3cret' 'S\00003\0000'; do
    printf '%b' "$content" >password
    gives 3 'cannot read password' cluster fence change strip --password-file password
done
for content in '\0357\0273\0277S3cret\n' 'S3cret\rother\r'; do
    printf '%b' "$content" >password
    gives 0 'nothing to change' cluster fence change strip --password-file password
done

# A command that another one has overtaken does not edit by old positions.
cat >fence_slow <<'END'
#!/bin/sh
cd "${0%/*}"
case "$*" in *metadata*) ! mkdir once 2>/dev/null || cluster fence remove strip </dev/null >&2 ;; esac
exec ./fence_strip "$@"
END
chmod +x fence_slow
echo S3cret | gives 0 'slow fences iscsi1' cluster fence add slow --agent "$PWD/fence_slow" --node iscsi1:3 --password-file -
test "$(grep -c 'name="strip"' "$CLUSTER_CONF")" = 0
gives 0 'slow: ' cluster fence list
test "$(grep -c password "$CLUSTER_CONF")" = 1

# systemd ignores a line of the defaults.
gives 3 'begin the line with CONFIG_LOADER=' unshare -m sh -c 'mount -t tmpfs none /etc/default &&
    echo export CONFIG_LOADER=ldapconfig >/etc/default/cman && CLUSTER_CONF=missing cluster check'

# The defaults select a directory, unless the environment names a file. The daemon only records its variables.
printf '#!/bin/sh\nenv >variables\nexit 1\n' >recorder && chmod +x recorder
printf '# M\374nchen\nCONFIG_LOADER = ldapconfig\nCOROSYNC_LDAP_BASEDN=dc=a\n' >defaults
mkdir -p idle && echo '<cluster' >broken.conf
with_defaults() {
    unshare -m sh -c 'mount -t tmpfs none /etc/default && cp defaults /etc/default/cman && exec "$@"' sh \
        env -u CLUSTER_CONF CLUSTERD="$PWD/recorder" CLUSTER_SOCKET="$PWD/idle/clusterd.sock" "$@" || :
}
with_defaults cman_tool join
gives 0 CONFIG_LOADER=ldapconfig grep LOADER variables
gives 0 COROSYNC_LDAP_BASEDN=dc=a grep BASEDN variables
gives 0 broken.conf with_defaults COROSYNC_CLUSTER_CONFIG_FILE=broken.conf ccs_config_validate

# An editor has added a line end to the key.
cman_keygen -f key && cp key edited && echo >>edited
look() { echo "{\"next_key\":\"$1\"}" | cluster look; }
mark() { look "$1" | sed 's/.*"next_key":{"mark":\("[^"]*"\).*/\1/'; }
look edited | grep -qF "\"edited_keys\":{$(mark edited):$(mark key)}"

# Other programs read passwords in the same way.
gives 1 'first line has more than' sh -c 'ulimit -v 2000000; cluster-monitor password --file hash </dev/zero'
gives 2 'first line has more than' clusterd directory --base dc=a --url ldapi:///none --password-file /dev/zero

# A file without an end is refused.
(ulimit -v 2000000 && rg_test test /dev/zero) >endless 2>&1 || :
gives 0 'Error parsing /dev/zero' cat endless
test "$(grep -c memory endless)" = 0

# Another user.
chmod 600 "$CLUSTER_CONF"
cp "$(command -v cluster)" .
chmod 755 . "$CLUSTER_RUN_DIR"
for command in check 'config show' 'service list'; do
    # shellcheck disable=SC2086
    gives 3 'run this as root' setpriv --reuid=nobody ./cluster $command
done
gives 3 'run this as root' unshare -m sh -c 'mount -t tmpfs none /etc/default &&
    install -m 600 /dev/null /etc/default/cman && CLUSTER_CONF=missing setpriv --reuid=nobody ./cluster check'

# A misspelled attribute would drop the password.
echo S3cret >password
sed 's/password="S3cret"/password-file="password"/' first >changed
gives 3 'password-file would leave' cluster apply changed

# A stop takes longer than the timeout of its command.
sed 's/^stop) /&sleep 3; /' job >slow && chmod +x slow
gives 0 'service:slow runs' cluster service add slow --script "$PWD/slow"
gives 1 'the request remains in effect' cluster service restart slow -t 1
cluster wait --services >/dev/null

# Groups of files overlap.
sed 's,<rm>,<files><group name="a"><include path="/srv/e"/></group><group name="b"><include path="/srv/e/b"/></group></files>&,' first >changed
gives 0 'is also in the group' ccs_config_validate -f changed

# The power state of a guest is no proof for Pacemaker, and no agent gets the placeholder of cibsecret.
mkdir -p pacemaker && printf '#!/bin/sh\ncat %s/cib\n' "$PWD" >pacemaker/cibadmin && chmod +x pacemaker/cibadmin
for agent in fence_virsh fence_own; do ln -sf "$PWD/fence_strip" pacemaker/$agent; done
# watches AGENT PASSWORD TEXT: the first line about the device has this text.
watches() {
    pairs=$(printf '<nvpair name="%s" value="%s"/>' pcmk_host_map iscsi2:2 password "$2")
    echo "<configuration><nodes><node id='2' uname='iscsi2'/></nodes><resources><primitive id='d' class='stonith' type='$1'>
        <instance_attributes>$pairs</instance_attributes><meta_attributes><nvpair name='trust_status' value='1'/>
        </meta_attributes></primitive></resources></configuration>" >cib
    : >watched
    PATH=$PWD/pacemaker:$PATH cluster fence watch >watched 2>&1 &
    until grep -q 'power state\|trust' watched; do sleep 0.1; done
    kill $! && grep -q "$3" watched || { cat watched && false; }
}
watches fence_own S3cret 'watching the power state of iscsi2'
status=0
watches fence_virsh S3cret 'trust_status' || status=1
watches fence_own lrm:// cibsecret && test $status = 0

# Lock files are private.
fence_node iscsi2 >/dev/null 2>&1 || :
test "$(stat -c %a "$CLUSTER_RUN_DIR/fence_node.2")" = 600
CLUSTER_SOCKET=$PWD/none.sock qdiskd >/dev/null 2>&1 || :
test "$(stat -c %a "$CLUSTER_RUN_DIR/qdiskd.lock")" = 600
