#!/bin/sh
# A power strip whose ports 1 to 4 are on. Its password is S3cret.
case "$*" in *metadata*)
    echo '<resource-agent name="fence_strip"><parameters>'
    printf '<parameter name="%s"/>' username password port token hexadecimal_kg
    echo '</parameters><actions><action name="off"/><action name="status"/></actions></resource-agent>'
    exit
    ;;
esac
input=$(cat)
echo "$input" | grep -qx password=S3cret || { echo 'Failed: wrong password' >&2 && exit 1; }
echo "$input" | grep -qx 'port=[1-4]' || exit 2
