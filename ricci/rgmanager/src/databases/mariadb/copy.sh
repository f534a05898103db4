# Loads a dump of another copy into a new folder, with a server that has no network and no binary log. Prints the size
# of the folder every second. Arguments after the sixth are options of the dump.
set -eo pipefail
trap 'kill -KILL $(jobs -p) 2> /dev/null || true' EXIT
server=$1 into=$2 options=--defaults-extra-file=$3 login=$4 placeholders=$5 route=$6
shift 6
socket=--socket=$into/copy.sock

"$server" "$options" "$socket" 2> >(grep -F '[ERROR]' >&2) &
pid=$!
while :; do du -sb "$into" | cut -f1 >&3 || true; sleep 1 3>&-; done 3>&2 2> /dev/null &
until mariadb-admin --no-defaults "$socket" --user=mysql ping &> /dev/null; do
    kill -0 $pid 2> /dev/null
    sleep 0.1
done

# The route through a file never keeps the dump waiting.
spool() {
    gzip -1 > "$into/copy.sql.gz" && gzip -d < "$into/copy.sql.gz" && rm "$into/copy.sql.gz"
}

# The last statement of the dump sets gtid_slave_pos.
mariadb-dump --defaults-file="$login" "$@" --all-databases --master-data=1 --gtid --routines --events \
    --hex-blob --dump-history --max-allowed-packet=1G --ignore-table=mysql.gtid_slave_pos | "$route" |
    mariadb --no-defaults "$socket" --user=mysql --binary-mode --comments --max-allowed-packet=1G
mariadb --no-defaults "$socket" --user=mysql --binary-mode --default-character-set=utf8mb4 < "$placeholders"

kill $pid
wait $pid
rm -f "$into"/copy-relay.*
find "$into" -exec sync {} +
