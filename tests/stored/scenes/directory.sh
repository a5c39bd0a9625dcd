# shellcheck shell=bash disable=SC2034
# The last good copy of a configuration from an LDAP directory, with its earlier version.
FIRST=0.1.0

BASE=dc=example,dc=com
LOGIN="-x -H ldap://server -D cn=admin,$BASE -w secret"
DAEMON="CONFIG_LOADER=ldapconfig COROSYNC_LDAP_URL=ldap://server COROSYNC_LDAP_BASEDN=$BASE clusterd"

# Replaces the entries by those of a version with this token timeout.
publish() {
    cluster_conf "$1" "<totem token=\"$2\"/>" | on server "
        cat >/run/cluster.conf
        test $1 = 1 || ldapdelete $LOGIN -r name=cluster,$BASE
        confdb2ldif $BASE --from /run/cluster.conf | ldapadd $LOGIN" >/dev/null
}

record() {
    on server "mkdir /run/ldap; confdb2ldif --schema openldap >/run/cluster.schema; cat >/run/slapd.conf" <<END
include /etc/ldap/schema/core.schema
include /run/cluster.schema
modulepath /usr/lib/ldap
moduleload back_mdb
database mdb
suffix $BASE
rootdn cn=admin,$BASE
rootpw secret
directory /run/ldap
END
    start server "slapd -d 0 -f /run/slapd.conf -h ldap://server"
    await server "ldapwhoami $LOGIN"
    printf '%s\n' "dn: $BASE" objectClass:\ {dcObject,organization} "o: example" | on server "ldapadd $LOGIN" >/dev/null
    publish 1 4001
    create_key
    start_cluster "$DAEMON"
    publish 2 4002
    on node1 "cman_tool version -r"
    for node in "${NODES[@]}"; do await "$node" "grep 4002 /var/lib/cluster/cluster.conf"; done
}

# The server of the directory stays off.
check() {
    start_cluster "$DAEMON"
    for node in "${NODES[@]}"; do
        expect "$node" "cman_tool status | grep '^Config Version'" "Config Version: 2"
        on "$node" "corosync-objctl -a | grep -qx totem.token=4002"
        on "$node" "CONFIG_LOADER=ldapconfig cluster config show 1 | grep -q 'token=\"4001\"'"
    done
}
