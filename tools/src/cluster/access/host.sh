# shellcheck shell=sh
# Reads and writes the ssh files of root on a node of any release. The first argument is the action.
set -u
umask 077
key=/etc/cluster/ssh_key list=/etc/cluster/ssh_list dir=~root/.ssh
# A line of the cluster ends with a public key and the comment clusterd:NODE.
# shellcheck disable=SC2016
marked='NF > 2 && $1 !~ /^#/ && $NF ~ /^clusterd:./ && $(NF - 1) ~ /^AAAA/'

# Replaces the marked lines of a file. A full disk leaves the file as it was.
put() {
    file=$(readlink -f "$dir/$1") || return
    [ -n "$2" ] || grep -qs ' clusterd:' "$file" || return 0
    touch "$file" && new=$(mktemp "$file.XXXXXX") || return
    cp -a "$file" "$new" && awk "!($marked)" "$file" >"$new" && printf %s "$2" >>"$new" &&
        sync "$new" && mv "$new" "$file" && return
    rm -f "$new"
    return 1
}

case $1 in
read)
    shift
    exec 2>/dev/null </dev/null
    for type in ed25519 ecdsa rsa; do
        sed 's/^/server /' "/etc/ssh/ssh_host_${type}_key.pub"
        ssh-keygen -y -P '' -f "$dir/id_$type" | sed 's/^/personal /'
    done
    awk '{ print "personal", $0 }' "$dir"/*.pub
    [ ! -e $key ] || sed 's/^/identity /' $key.pub
    awk '{ print "list", $0 }' $list
    awk "$marked"' { print "authorized", $0 }' "$dir/authorized_keys"
    awk "$marked"' { print "known", $0 }' "$dir/known_hosts"
    files=$(sshd -T -C user=root | sed -n 's/^authorizedkeysfile //p' | sed 's,%h/,,g; s,%u,root,g')
    cd ~root || exit
    for file in .ssh/authorized_keys $files; do readlink -f "$file"; done | sort -u |
        while read -r file; do
            # In another file, a marked line is a copy that the administrator has made.
            [ "$file" = "$(readlink -f .ssh/authorized_keys)" ] && ours=$marked || ours=0
            awk "\$1 !~ /^#/ && !($ours)"' { print "foreign", FILENAME ":" FNR, $0 }' "$file"
        done
    db=/etc/corosync/qdevice/net/nssdb
    [ ! -e $db/cert9.db ] || echo "certificate $(certutil -L -d $db -n 'Cluster Cert' -r | sha256sum)"
    [ $# = 0 ] || cluster key addresses -- "$@" | sed 's/^/from /'
    ;;
create)
    # FIPS mode refuses the first type.
    for type in ed25519 ecdsa rsa; do
        rm -f $key.new $key.new.pub
        ssh-keygen -q -t $type -N '' -C '' -f $key.new </dev/null || continue
        rm -f $key && mv $key.new.pub $key.pub && mv $key.new $key
        exit
    done
    exit 1
    ;;
write)
    [ -d "$dir" ] || [ -n "$2$3" ] || exit 0
    mkdir -p "$dir" && exec 9<"$dir" && flock 9 || exit
    put authorized_keys "$2" && put known_hosts "$3" || exit
    [ -z "$4" ] || { printf '%s\n' "$4" >$list.new && sync $list.new && mv $list.new $list; }
    ;;
esac
