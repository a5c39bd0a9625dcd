# shellcheck shell=sh
set -e
# letters COUNT
letters() { head -c "$1" /dev/zero | tr '\0' a; }
# repeat COUNT FORMAT: prints the format for each number from 1, which replaces all @.
repeat() { seq "$1" | sed "s|.*|$(echo "$2" | tr @ '&')|"; }
# conf CONTENT [NODE_ATTRIBUTES [NODE_CONTENT [FURTHER_NODES]]]: writes the file "conf".
conf() {
    printf '<cluster name="%s" config_version="1"><clusternodes><clusternode name="iscsi1" %s>%s</clusternode>%s</clusternodes>%s</cluster>\n' \
        "${NAME:-c}" "${2:-nodeid=\"1\"}" "${3:-}" "${4:-}" "$1" >conf
}
validate() { ccs_config_validate -q -f conf; }
valid() { conf "$@" && validate; }
# corosync TOTEM [NODE]
corosync() {
    printf 'totem {\nversion: 2\ncluster_name: %s\n%s\n}\nnodelist {\nnode {\nnodeid: 1\n%s\n}\n}\n' \
        "${NAME:-c}" "$1" "${2:-ring0_addr: iscsi1}" >conf
    validate
}
# pad FILE SIZE: appends line ends up to this size.
pad() { head -c $(($2 - $(wc -c <"$1"))) /dev/zero | tr '\0' '\n' >padding && cat padding >>"$1"; }
# import GROUP_CONTENT
import() { printf 'group g {\nhost iscsi1 iscsi2;\nkey k;\n%s\n}\n' "$1" >csync2.cfg; cluster-files import csync2.cfg >/dev/null; }
