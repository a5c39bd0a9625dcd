#!/bin/sh
# An init script for HAProxy on hosts that share their file system. The page is the host's name.
dir=$(dirname "$0")
own=$dir/$(hostname)
pid=$own.$(cat /proc/sys/kernel/random/boot_id)
runs() { grep -qs '^State:.[^Z]' "/proc/$(cat "$pid" 2>/dev/null || echo none)/status"; }
case $1 in
start)
    runs && exit
    cat >"$own.cfg" <<END
defaults
    mode http
    timeout client 10s
frontend www
    bind :80
    http-request return status 200 content-type text/plain string "$(hostname)"
END
    haproxy -D -f "$own.cfg" -p "$pid"
    ;;
stop)
    test ! -e "$own.stuck" || exit 1
    # As systemd does, this wakes up a frozen process.
    if runs; then kill -TERM "$(cat "$pid")" && kill -CONT "$(cat "$pid")"; fi
    while runs; do sleep 0.1; done
    ;;
status) runs || exit 3 ;;
signal) kill "-$2" "$(cat "$pid")" ;;
esac
