#!/bin/sh
# Stands for ipmitool and the BMCs. That of nodeN has the address 192.168.10.2N, and the password "secret".
while [ $# != 0 ]; do
    case $1 in
    -H) node=node${2#192.168.10.2} ;;
    -P) password=$2 ;;
    esac
    action=$1
    shift
done
[ "$password" = secret ] || exit 1
case $action in
off)
    touch "/shared/reset-$node"
    while [ -e "/shared/reset-$node" ]; do sleep 0.1; done
    touch "/shared/off-$node"
    ;;
on) rm -f "/shared/off-$node" ;;
esac
if [ -e "/shared/off-$node" ]; then echo 'Chassis Power is off'; else echo 'Chassis Power is on'; fi
