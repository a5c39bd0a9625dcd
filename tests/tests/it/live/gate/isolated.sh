# shellcheck shell=sh
# Cases for long/isolated.rs, separated by empty lines. They use the functions of cases.sh, and only options that release
# 0.4 has too. SOURCE is the source tree of the programs.
has() { grep -qF -- "$1" "$2" || { echo "$2 lacks: $1" && cat "$2" && exit 1; }; }
lacks() { ! grep -qF -- "$1" "$2" || { echo "$2 has: $1" && cat "$2" && exit 1; }; }
url=http://localhost:9664
# fetch PATH [OPTION...]: stores a page in the file "page".
fetch() {
    path=$1
    shift
    curl -sf --noproxy '*' -m 20 -b cookies -c cookies -H "origin: $url" -o page "$@" "$url$path"
}
until_shown() { until fetch / && grep -q "$1" page; do sleep 0.2; done; }
# section ID: stores a section of that page in a file with this name.
section() { tr -d '\n' <page | sed "s/.*<section id=\"$1\">//; s,</section>.*,," >"$1"; }
# Stores the form of that page in the file "form", as a browser sends it.
store_form() {
    python3 - >form <<'END'
import html, re, urllib.parse
fields = re.findall('type="hidden" name="([^"]*)" value="([^"]*)"', open("page", encoding="utf-8").read())
print(urllib.parse.urlencode([(name, html.unescape(value).replace("\n", "\r\n")) for name, value in fields]))
END
}
start_monitor() {
    timeout 60 cluster-monitor >/dev/null 2>&1 &
    until_shown 'id="services"'
}
log_in() {
    echo correct horse battery | cluster-monitor password --file hash >/dev/null
    timeout 60 cluster-monitor actions --file hash >/dev/null 2>&1 &
    start_monitor
    until_shown 'Log in'
    fetch /login -d password=correct+horse+battery
}
# crash COUNT: ends www this many times, and waits for each restart.
crash() {
    sed 's,job"/>,job"><action name="status" depth="*" interval="1"/></script>,' "$CLUSTER_CONF" >changed
    gives 0 'the cluster matches' cluster apply changed
    for _ in $(seq "$1"); do
        rm job.iscsi1
        until test -e job.iscsi1; do sleep 0.1; done
        cluster wait --services >/dev/null
    done
}

# A name ends with a blank.
cp job second
gives 3 'ends with a blank' cluster service add 'second ' --script "$PWD/second"

# A name reverses the direction of its line.
cp job second
cluster service add "$(printf 'a\342\200\256b')" --script "$PWD/second" >/dev/null
gives 0 'a\u{202e}b' sh -c 'cluster status --full; :'

# A clone that serves is not stopped.
cp job instance
gives 0 'clone:web runs' cluster service add web --clone --script "$PWD/instance"
clusvcadm -s clone:web@iscsi2 >/dev/null
gives 0 '1 of 2 run' sh -c 'cluster status --full | grep "clone:web .* of 2 run" | grep -v " stopped "'

# A crash loop is not OK.
crash 3
gives 1 'service:www was restarted 3 times' cluster status --full
gives 0 'service:www runs' cluster service restart www

# A progress line names the job once.
sed 's/^start) /&sleep 3; /' job >slow && chmod +x slow
gives 0 'service:slow runs' cluster service add slow --script "$PWD/slow" -v
lacks 'waits for its agents' output
has 'service:slow is starting on iscsi' output

# A fence agent fails with the words of fence_node about a wrong port.
sed -i 's/^input=.*/&; echo "Failed: iscsi1 is still a member: the device does not control it" >\&2; exit 1/' fence_strip
# shellcheck disable=SC2016
sed -i 's/^stop) /&test ! -e "$file.stuck" || exit 1; /' job
touch job.iscsi1.stuck
timeout 60 clusvcadm -r www >/dev/null 2>&1 &
state() { { clustat -l; cluster service show www; } 2>&1 | tr -s ' \n' ' ' >shown; }
until state && grep -q 'which fails: \|already fenced' shown; do sleep 0.2; done
lacks 'already fenced' shown
has 'does not control it' shown

# A card has the address.
gives 0 'service:vip runs' cluster service add vip --ip 192.168.10.101/24
start_monitor
section services
has 192.168.10.101 services

# A card counts the restarts.
crash 1
start_monitor
section services
has 'Restarts: 1 in 24 h' services

# An event does not explain a stop with the reason of a start.
start_monitor
clusvcadm -d www >/dev/null
clusvcadm -e www >/dev/null
until_shown 'service:www started'
section events
has 'service:www stopped' events
lacks 'stopped: an operator enabled it' events

# Older events are folded.
start_monitor
for _ in 1 2 3 4 5 6; do
    clusvcadm -d www >/dev/null
    clusvcadm -e www >/dev/null
done
until fetch / && test "$(grep -o 'service:www started' page | wc -l)" -ge 6; do sleep 0.2; done
section events
gives 0 '8 are open' echo "$(sed 's/<details.*//' events | grep -o '<li' | wc -l) are open"

# The details of a clone have buttons for all instances.
cp job instance
gives 0 'clone:web runs' cluster service add web --clone --script "$PWD/instance"
log_in
fetch '/service?name=clone:web'
has 'do=stop&amp;service=clone%3Aweb%40iscsi1"' page
has 'do=stop&amp;service=clone%3Aweb"' page

# The button Stop works for a name with a line break. A browser sends that as CR LF.
cp job second
cluster service add "$(printf 'a\nb')" --script "$PWD/second" >/dev/null
log_in
fetch '/act?do=stop&service=service:a%0Ab'
store_form
fetch /act -d @form
until fetch / && section operator && grep -q ' done<\| FAILED<' operator; do sleep 0.2; done
lacks FAILED operator
test -z "$(find . -name 'second.iscsi*')"

# The check mode of Ansible shows the difference. The role keeps its files in /run.
mkdir description
sed 's/<service /&recovery="relocate" /' "$CLUSTER_CONF" >cluster.xml.j2
echo "[{hosts: all, gather_facts: false, roles: ['$SOURCE/tools/ansible/roles/clusterd']}]" >site.yml
gives 0 failed=0 unshare -m sh -c 'mount -t tmpfs none /run && exec "$@"' sh \
    env HOME="$PWD" ANSIBLE_REMOTE_TEMP="$PWD/.ansible" LC_ALL=C.UTF-8 ansible-playbook site.yml --check -i iscsi1, -c local \
    -e ansible_python_interpreter=/usr/bin/python3 -e clusterd_directory="$PWD/description"
has relocate output
lacks relocate "$CLUSTER_CONF"

# One vote of three does not protect a DRBD resource.
mkdir drbd
printf '#!/bin/sh\ncat settings\n' | tee drbd/drbdadm >drbd/drbdsetup && chmod +x drbd/*
validate() {
    printf 'options {\n\tquorum\t%s;\n}\non a {\n}\non b {\n}\non c {\n}\n' "$1" >settings
    PATH=$PWD/drbd:$PATH OCF_RESKEY_resource=r0 "$SOURCE/managers/resources/dist/drbd" validate-all && echo accepted
}
gives 0 accepted validate 2
gives 6 'r0 has no fencing' validate 1

# A unit does not start after a failed daemon-reload. Only this mock runs as systemctl.
mkdir mock
cat >mock/systemctl <<END
#!/bin/sh
case \$1 in
daemon-reload) echo 'Not enough space in /run.' >&2 && exit 1 ;;
start) touch '$PWD/started' ;;
is-active) test -e '$PWD/started' && echo active || { echo inactive && exit 3; } ;;
esac
END
chmod +x mock/systemctl
sed 's,<script [^>]*>,<systemd unit="page.service"/>,' "$CLUSTER_CONF" >changed
PATH=$PWD/mock:$PATH unshare -m sh -c 'mount -t tmpfs none /run && mkdir -p /run/systemd/system &&
    rg_test test changed start service www' >output 2>&1 || :
test ! -e started || { echo 'the unit has started' && exit 1; }
has 'daemon-reload failed' output

# The LDAP schema holds a witness, and the arguments of agents.
witness='<quorum><device model="net" votes="1"><net host="iscsi3" algorithm="ffsplit"/></device></quorum>'
sed "s,<cman .*,$witness,"'; s/username=/ip="pdu" ssl_insecure="1" &/; s/port=/plug=/
    s,<script [^>]*>,<ocf name="db" type="local:db" datadir="/db"/>,' "$CLUSTER_CONF" >changed
confdb2ldif --schema openldap >schema
printf 'dn: dc=a\nobjectClass: dcObject\nobjectClass: organization\no: a\ndc: a\n\n' >ldif
confdb2ldif dc=a --from changed >>ldif
mkdir db
printf '%s\n' 'include /etc/ldap/schema/core.schema' "include $PWD/schema" 'modulepath /usr/lib/ldap' \
    'moduleload back_mdb' 'database mdb' 'suffix dc=a' "directory $PWD/db" >slapd.conf
gives 0 'cn=net,' /usr/sbin/slapadd -v -f slapd.conf -l ldif

# The defaults select LDAP, so the tools read the copy of the directory and not Debian's example.
mkdir -p "$CLUSTER_LIB_DIR" && cp "$CLUSTER_CONF" "$CLUSTER_LIB_DIR/cluster.conf"
printf '%s\n' CONFIG_LOADER=ldapconfig COROSYNC_LDAP_BASEDN=dc=a \
    "COROSYNC_LDAP_URL=ldapi://$(echo "$PWD/none" | sed 's,/,%2F,g')" >defaults
with_defaults() {
    unshare -m sh -c 'mount -t tmpfs none /etc/default && cp defaults /etc/default/cman && exec "$@"' sh env -u CLUSTER_CONF "$@"
}
gives 0 '<cluster name="web"' with_defaults cluster config show
gives 0 'Cluster name: web' with_defaults ccs_tool lsnode

# An address passes between running services.
cp job second
gives 0 'service:vip runs' cluster service add vip --ip 192.168.10.101/24 --script "$PWD/second"
sed 's,<ip [^>]*>,,; s,<script name="www",<ip address="192.168.10.101/24"/>&,' "$CLUSTER_CONF" >changed
gives 0 'the cluster matches' cluster apply changed
gives 0 192.168.10.101 ip address

# A freeze follows a slow change.
sed 's/^start) /&sleep 4; /' job >slow && chmod +x slow
sed "s,<script name=\"www\",<script name=\"slow\" file=\"$PWD/slow\"/>&," "$CLUSTER_CONF" >changed
cluster apply changed >/dev/null 2>&1 &
until cluster log | grep -q 'changing'; do sleep 0.1; done
cluster service freeze www
test -e slow.iscsi1

# A removal fails to stop the service.
sed -i 's/^stop) /&exit 1; /' job
gives 1 'failed' cluster service remove www
gives 3 'has failed to stop, and may still run' cluster service remove www --force
gives 1 'cluster service disable --force service:www' cluster service disable www
gives 0 failed clustat
gives 0 'without a proof' cluster service disable --force service:www
rm job.iscsi1
gives 0 'stopped and removed' cluster service remove www

# A service fails between the question of the button Stop and its answer.
log_in
fetch '/act?do=stop&service=service:www'
store_form
sed -i 's/^stop) /&exit 1; /' job
gives 1 'failed' cluster service disable www
gives 22 403 fetch /act -w '%{http_code}' -d @form
gives 0 failed clustat

# Somebody else moves a service between the question of the button Move and its answer.
log_in
fetch '/act?do=move&service=service:www'
has 'moves from iscsi1 to iscsi2' page
store_form
cluster service move www >/dev/null
gives 22 403 fetch /act -w '%{http_code}' -d @form
fetch '/act?do=move&service=service:www'
store_form
fetch /act -d @form
fetch /act -d @form
until_shown ' done<\| FAILED<'
section operator
has 'service:www runs on iscsi1' operator
gives 0 '1 action' echo "$(grep -o ', by <bdi>' page | wc -l) action"

# A question is open while the service runs on the second node.
log_in
cluster service move www >/dev/null
fetch '/act?do=move&service=service:www'
store_form

# The second node has just lost its power.
until_shown 'iscsi2 does not respond'
section services
has ' unknown<' services
lacks 'act?do=' page
gives 22 403 fetch /act -w '%{http_code}' -d @form
