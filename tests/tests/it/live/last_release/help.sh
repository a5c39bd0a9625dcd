# shellcheck shell=sh
# Prints a line for each program and subcommand, and for each of their options.
describe() {
    help=$("$@" -h 2>&1)
    echo "command $*"
    echo "$help" | grep -oE '(^|[][ |,])--?[A-Za-z][A-Za-z-]*' | sed "s/^[^-]*/option $* /"
    [ "$1" = cluster ] && [ "${2:-}" != files ] && [ "${2:-}" != memory-root ] || return 0
    for name in $(echo "$help" | sed -n '/^Commands:/,/^$/s/^  \([a-z][a-z-]*\).*/\1/p' | grep -vx help); do
        describe "$@" "$name"
    done
}
for program in ccs_config_dump ccs_config_validate ccs_tool clustat cluster cluster-files cluster-lock cluster-monitor \
    clusterd clusvcadm cman_keygen cman_tool confdb2ldif corosync-objctl fence_node fence_tool fenced ldap2confdb mkqdisk \
    qdiskd rg_test rgmanager; do
    describe $program
done
# The help of `cluster witness` does not list this alias.
describe cluster witness accept-loss
