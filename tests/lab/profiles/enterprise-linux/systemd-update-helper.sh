#!/bin/sh
# The actions that scriptlets of RPM packages expect from this program of systemd, which Debian does not install.
action=$1
shift
case $action in
install-system-units) systemctl --no-reload preset "$@" ;;
remove-system-units) systemctl --no-reload disable --now "$@" ;;
mark-restart-system-units) for unit; do systemctl set-property "$unit" Markers=+needs-restart; done ;;
*) exit 3 ;;
esac
