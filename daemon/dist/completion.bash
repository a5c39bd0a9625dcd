# Completion for the programs of the cluster. Commands and options are read from the output of --help,
# and node names from the daemon.

_cluster_tools()
{
    local cur prev words cword
    _init_completion || return
    local program=$1 command=(--help) word

    # The options of a command are in its own help.
    case ${program##*/} in
        ccs_tool | cluster | clusterd-admin) [[ $cword -gt 1 && ${words[1]} != -* ]] && command=("${words[1]}" -h) ;;
    esac
    [[ $cword -gt 2 && ${words[2]} != -* ]] && case "${program##*/} ${words[1]}" in
        "cluster service" | "cluster fence" | "cluster alert" | "cluster witness" | "cluster config")
            command=("${words[1]}" "${words[2]}" -h)
            ;;
    esac

    [[ $cur == -* ]] || case $prev in
        -n | confirm | fail | fence_node | standby | unstandby | reboot | replace | --node | --prefer | --only)
            COMPREPLY=($(compgen -W "$(cman_tool nodes -F name 2>/dev/null)" -- "$cur"))
            [[ $COMPREPLY ]] && return
            ;;
        -c | -f | -k | -l | -o | -O | --*config | --*file | --*dir | --credentials | --from | --socket)
            _filedir
            return
            ;;
    esac

    if [[ $cur == -* ]]; then
        word=$("$program" "${command[@]}" 2>/dev/null |
            sed -n 's/^  *\(-.*\)/\1/p' | sed 's/  .*//' | grep -oE -- '(^|[ ,])--?[A-Za-z0-9][-A-Za-z0-9]*')
    elif [[ $cword -le 2 ]]; then
        # The first word of each line below a title such as "Commands:".
        word=$("$program" "${command[@]}" 2>/dev/null |
            awk '/^(Operations|Commands|Actions):/ { on = 1; next } /^$/ { on = 0 }
                 on && /^  [a-z]/ { print $1 }')
    fi
    COMPREPLY=($(compgen -W "$word" -- "$cur"))
    [[ $COMPREPLY || $cur == -* ]] || _filedir
} &&
    complete -F _cluster_tools ccs_config_dump ccs_config_validate ccs_tool cluster clusterd clusterd-admin \
        cluster-lock cman_keygen cman_tool confdb2ldif corosync-objctl dlm_fenced fence_node fence_tool \
        fenced fenced_watchdog ldap2confdb
