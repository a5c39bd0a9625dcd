#!/bin/sh
# fence_lab: a minimal fence agent for the device "switch". With "fails=1" it fails, with "lies=1" it
# reports success without switching, and "lasts=4" makes it take 4 s. "waits=4" delays the switching itself.
# With "moved=1" it finds every port off, and so succeeds without switching.
# The lines of the file "device" in the same directory apply to every call.
case "$*" in
*metadata*)
    echo '<resource-agent name="fence_lab"><parameters/><actions>'
    echo '<action name="on"/><action name="off"/><action name="reboot"/><action name="status"/></actions></resource-agent>'
    exit 0
    ;;
esac
here=${0%/*}
take() {
    while IFS='=' read -r name value; do
        case $name in
        port) port=$value ;;
        action) action=$value ;;
        lies) exit 0 ;;
        moved) moved=$value ;;
        lasts) lasts=$value ;;
        waits) waits=$value ;;
        fails) echo "the device is broken" >&2; exit 1 ;;
        esac
    done
}
test ! -e "$here/device" || take <"$here/device"
take
if [ -n "$moved" ]; then
    test "$action" != status || exit 2
    exit 0
fi
test -z "$waits" || sleep "$waits"
answer=$here/answer.$(cat /proc/sys/kernel/random/uuid)
mkfifo "$answer"
echo "$here/../$port ${action:-reboot} $answer" >"$here/pipe"
read -r code <"$answer"
rm "$answer"
test -z "$lasts" || sleep "$lasts"
exit "$code"
