#!/bin/sh
# An init script whose service is a file beside it.
file=$0.$(hostname)
case $1 in
start) touch "$file" ;;
stop) rm -f "$file" ;;
status) test -e "$file" || exit 3 ;;
esac
