# shellcheck shell=sh
# On node1 of three blank hosts: a cluster from a description, by Ansible. COLLECTION is the
# directory with the role.
set -eu
mkdir -p /run/play && cd /run/play
cat >cluster.xml.j2 <<'END'
<cluster name="san">
  <clusternodes>
{% for id in range(1, count + 1) %}
    <clusternode name="node{{ id }}" nodeid="{{ id }}"/>
{% endfor %}
  </clusternodes>
  <fencedevices>
    <fencedevice name="strip" agent="fence_dummy" password_file="strip.pw" token="hunter3"/>
  </fencedevices>
</cluster>
END
cat >play.yml <<'END'
- hosts: all
  gather_facts: false
  roles: [clusterd.cluster.clusterd]
  vars: {count: 2, clusterd_passwords: {strip.pw: hunter2}, clusterd_directory: /run/description}
END
# play CHANGES [OPTION...]
play() {
    changes=$1
    shift
    ansible-playbook -v --diff -i node1, -c local -e ansible_python_interpreter=/usr/bin/python3 \
        play.yml "$@" </dev/null >output 2>&1 || { cat output; exit 1; }
    { grep -q "changed=$changes " output && ! grep -q 'hunter[23]' output; } || { cat output; exit 1; }
}
# has_members COUNT. These hosts run no fenced, which is a warning.
has_members() {
    cluster status | tee status | grep "^Votes  *quorate: $1 here, 2 needed, $1 expected" ||
        { cat status; exit 1; }
}
export HOME=/run/play ANSIBLE_REMOTE_TMP=/run/play/tmp LC_ALL=C.UTF-8

ansible-galaxy collection install --offline "$COLLECTION" </dev/null >output 2>&1 || { cat output; exit 1; }

play 4 --check
grep -q 'clusternode name=.*node2' output
test ! -e /etc/cluster/cluster.conf && test ! -e /run/description

play 4
has_members 2
grep -q 'password="hunter2"' /etc/cluster/cluster.conf

play 0

# The role as such, as before the collection.
sed -i 's/clusterd.cluster.clusterd/clusterd/' play.yml
ANSIBLE_ROLES_PATH=$COLLECTION/roles play 2 --check -e '{"count": 3}'
grep -q '"+ .*clusternode name=.*node3' output || { cat output; exit 1; }
has_members 2
test -z "$(find /run -maxdepth 1 -name 'clusterd-ansible-*')"

sed -i 's,</clusternodes>,<clusternode name="node3" nodeid="3"/>&,' /run/description/cluster.xml
cluster apply /run/description/cluster.xml
has_members 3
cluster apply /run/description/cluster.xml --json | grep '"changed":false'

status=0
cluster destroy other || status=$?
test $status = 3
install -D -m 600 /run/description/strip.pw /etc/cluster/description/strip.pw
cluster destroy san | tail -n 1 | grep 'cluster san is destroyed on node1, node2 and node3'
test ! -e /etc/cluster/description
for node in node1 node2 node3; do
    $CLUSTER_SSH $node '! cman_tool status && ! ls /etc/cluster/* | grep -v lock' 2>/dev/null
done
