#!/bin/sh
# Stands in for drbdadm, for the one resource "files". It is always connected and up to date.
become() { printf 'version: 8.4.11\n 0: cs:Connected ro:%s/Secondary ds:UpToDate/UpToDate C\n oos:0\n' "$1" >/run/drbd; }
host="<host name='$(uname -n)'><volume><device minor='0'/></volume><address port='7788'/></host>"

case $1 in
dump-xml) echo "<config>$([ ! -e /etc/drbd.d/files.res ] || echo "<resource name='files'>$host</resource>")</config>" ;;
dump) echo 'fencing resource-and-stonith; fence-peer none' ;;
sh-ll-dev) echo /dev/cluster-folders/files ;;
dstate) echo UpToDate/UpToDate ;;
cstate) echo Connected ;;
get-gi) echo ABCD:0 ;;
role) sed -n 's/.*ro:\([^ ]*\).*/\1/p' /run/drbd ;;
primary) become Primary ;;
secondary) ! findmnt --source /dev/drbd/by-res/files/0 >/dev/null && become Secondary ;;
esac
