#!/bin/bash
# Prints what is wrong with the daemons of a machine. Each run reads the log from where the last one ended.
set +e
RESIDENT_MAX_KB=500000 DESCRIPTORS_MAX=500 NEW_LINES_MAX=5000 LOGS_MAX_MB=50
# The step kill-daemon lists the daemons that may fail until the next repair.
killed=/var/tmp/killed
touch $killed

log=$(journalctl -q -o cat --cursor-file=/var/tmp/audited -u rgmanager -u ricci -u corosync -u luci 2>/dev/null)
grep -A1 -E 'panicked at|code=dumped' <<<"$log"
grep -E '^[a-z]+\.service: Failed with result' <<<"$log" | grep -vFf $killed
test "$(wc -l <<<"$log")" -le $NEW_LINES_MAX || echo "the daemons have logged more than $NEW_LINES_MAX lines"
du -smt ${LOGS_MAX_MB}M /var/log/{cluster,corosync,luci} 2>/dev/null

pgrep -l -P 1 -x 'rgmanager|ricci|corosync|luci' 2>/dev/null | while read -r pid name; do
    descriptors=(/proc/"$pid"/fd/*)
    test ${#descriptors[@]} -le $DESCRIPTORS_MAX || echo "$name has ${#descriptors[@]} open files"
    resident=$(ps -o rss= -p "$pid")
    test "${resident:-0}" -le $RESIDENT_MAX_KB || echo "$name uses $resident kB"
done

# libqb names the buffers of a connection after its server and its client.
for buffer in /dev/shm/qb-[0-9]*; do
    IFS=- read -r _ server client _ <<<"$buffer"
    test -e "/proc/$server" -a -e "/proc/$client" && continue
    test ! -e "/proc/$server" && grep -q corosync $killed && rm -rf "$buffer"
    for _ in {1..25}; do test -e "$buffer" && sleep 0.2; done
    test -e "$buffer" && echo "$buffer is left over" && rm -rf "$buffer"
done
true
