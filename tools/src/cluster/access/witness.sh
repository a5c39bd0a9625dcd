# shellcheck shell=sh
# Manages the certificate of one cluster on a host with corosync-qnetd. Installed by clusterd.
#
# The argument is the name of the cluster. The first line of the input is the action, and the others
# are its data. The keys of the nodes can run nothing but this script.
set -eu
umask 077
name=$1 db=/etc/corosync/qnetd/nssdb dir=~root/.ssh
current=$db/cluster-$name.crt own=$dir/clusterd-witness
read -r action || action=status
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
[ "$action" = status ] || { exec 9<$db && flock 9; }

digest() { sha256sum <"$1" | cut -c 1-64; }

clients() { corosync-qnetd-tool -l -c "$name"; }

# Keeps a certificate for a later revocation.
retire() { [ ! -e "$1" ] || cp "$1" "$current.retired-$(digest "$1")"; }

# Retires the last one that was signed, and those of the input, which the nodes hold: one in base64
# on each line. A node cannot revoke any but those of its cluster.
retire_all() {
    retire "$current"
    while read -r line; do
        [ -n "$line" ] || continue
        echo "$line" | base64 -d >"$work/held"
        check=$(mktemp -d -p "$work")
        certutil -N -d "$check" --empty-password
        certutil -A -d "$check" -n authority -t CT,c,c -i $db/qnetd-cacert.crt
        if certutil -A -d "$check" -n held -t ,, -i "$work/held" &&
            certutil -V -d "$check" -n held -e -u C &&
            certutil -L -d "$check" -n held | sed 's/^ *//' | grep -xF "Subject: \"CN=$name\""; then
            retire "$work/held"
        fi
    done >&2
}

# A running corosync-qnetd refuses a distrusted certificate from its next connection on.
revoke() {
    for file in "$current".retired-*; do
        if [ -e "$file" ] && ! cmp -s "$file" "$current"; then
            certutil -A -d $db -n "revoked-$(digest "$file")" -t p,p,p -i "$file"
            rm "$file"
        fi
    done
}

# Replaces the lines of this cluster by one for each "NODE ADDRESSES TYPE KEY" of the input. A line
# that the administrator has changed stays, as long as its key is in the input.
authorize() {
    case $name in *[!A-Za-z0-9._-]*) echo "the name $name needs quotes" >&2 && exit 1 ;; esac
    file=$(readlink -f "$dir/authorized_keys") mark=clusterd-witness:$name:
    touch "$file" "$own.$name"
    grep -Ex '[A-Za-z0-9._:-]+ [0-9a-f.:,]+ [a-z0-9-]+ [A-Za-z0-9+/=]+' |
        while read -r node from key; do
            echo "command=\"sh $own $name\",from=\"$from\",restrict $key $mark$node"
        done >"$work/wanted"
    new=$(mktemp "$file.XXXXXX")
    cp -a "$file" "$new"
    awk -v mark="$mark" '
        FILENAME == ARGV[1] { written[$0]; next }
        FILENAME == ARGV[3] { print (($(NF - 1) in changed) ? changed[$(NF - 1)] : $0); next }
        $1 ~ /^#/ || index($NF, mark) != 1 { print; next }
        !($0 in written) { changed[$(NF - 1)] = $0 }' "$own.$name" "$file" "$work/wanted" >"$new"
    sync "$new"
    mv "$new" "$file"
    cp "$work/wanted" "$own.$name"
}

case $action in
status)
    corosync-qnetd-tool -s
    clients
    [ ! -e "$current" ] || echo "certificate $(digest "$current")"
    certutil -L -d $db | sed -n 's/^revoked-\([0-9a-f]*\) .*/revoked \1/p'
    exec 2>/dev/null
    for type in ed25519 ecdsa rsa; do
        sed 's/^/server /' "/etc/ssh/ssh_host_${type}_key.pub" || :
    done
    sed 's/^/written /' "$own.$name" || :
    awk '$1 !~ /^#/ { print "foreign", FILENAME ":" FNR, $0 }' "$dir/authorized_keys" || :
    ;;
authorize)
    mkdir -p "$dir"
    # A caller with a shell passes the text of this script.
    if [ -n "${script:-}" ]; then printf %s "$script" >"$own.new" && mv "$own.new" "$own"; fi
    authorize
    ;;
issue)
    retire_all
    {
        head -c 64 /dev/urandom >"$work/noise"
        certutil -N -d "$work" --empty-password
        certutil -R -d "$work" -s "CN=$name" -z "$work/noise" -o "$work/request"
        corosync-qnetd-certutil -s -c "$work/request" -n "$name"
        certutil -A -d "$work" -n 'Cluster Cert' -t u,u,u -i "$current"
        # Encrypting the public certificate too would double the seconds that export and import take.
        pk12util -d "$work" -n 'Cluster Cert' -W '' -C NONE -o "$work/pair"
    } >&2 </dev/null
    retire "$current"
    base64 "$work/pair"
    ;;
revoke)
    revoke
    # The input has the clients that must connect again.
    while read -r client; do
        clients | awk '{ print $NF }' | grep -qxF "$client" || continue
        peer="dst [${client%:*}]:${client##*:}"
        ss -tK "$peer" >/dev/null 2>&1 || :
        # Not every kernel can close a socket.
        [ -z "$(ss -tH state established "$peer")" ] || systemctl restart corosync-qnetd
    done
    ;;
forget)
    retire_all
    rm -f "$current"
    revoke
    if [ -e "$own.$name" ]; then authorize </dev/null && rm "$own.$name"; fi
    ;;
*) echo "unknown action $action" >&2 && exit 2 ;;
esac
