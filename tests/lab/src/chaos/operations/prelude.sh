#!/bin/bash
# The functions that the shell lines of steps use. site.rs sets the variables.
# shellcheck disable=SC2154
set -e
exec 2>&1
cd /root

ccs_alone() { $interrupt /usr/sbin/ccs -p westos "$@"; }
ccs() { ccs_alone -h "$via" "$@"; }
one_of() { shift $((number % $#)) && echo "$1"; }
has_address() { ip -o address | grep -F " $address/"; }
sql() { (cd / && setpriv --reuid postgres --reset-env psql -XAtq -c "$1"); }
compose() { (cd /srv/shop && docker compose "$@"); }
# The test may fail. The times that are shown afterwards must be right.
check_backups() { ccs --testrestore db || true; }
repository() { interrupt='' ccs --getconf | grep -o '/srv/backup/[0-9]*'; }

# For effects.
boot_id() { cat /proc/sys/kernel/random/boot_id; }
invocation() { systemctl show --value -p InvocationID "$@"; }
is_down() { ! systemctl is-active "$1"; }
in_conf() { grep -E "$1" /etc/cluster/cluster.conf; }
started_at() { docker inspect -f '{{.State.StartedAt}} {{.State.Running}}' "shop-$1-1" || true; }
# Arguments: a list of the status, the name of an item, its field.
shown() {
    clustat -o json | python3 -c 'import json, sys
_, items, name, field = sys.argv
print(*(item.get(field) for item in json.load(sys.stdin)[items] if item["name"] == name))' "$@"
}
transition() { shown services "service:$service" last_transition; }
# The nodes whose bit is set in the argument.
nodes_in() { for it in ${nodes//,/ }; do test $(($1 >> (${it#node} - 1) & 1)) = 0 || echo "$it"; done; }

luci=https://localhost:8084
browse() { curl -sSk --fail-with-body -m 90 --retry 5 --retry-connrefused -H "Origin: $luci" "$@"; }
field() { python3 -c 'import json, sys; print(json.load(sys.stdin)[sys.argv[1]])' "$1"; }
login_of() { echo "{\"name\":\"$1\",\"password\":\"westos\"}"; }

# Arguments: the page with the form, its action, its fields.
submit() {
    csrf=$(browse -b cookies -c cookies "$luci$1" | grep -oP 'name="csrf" value="\K[^"]*' | head -1)
    browse -b cookies -c cookies -L "$luci$2" -d "csrf=$csrf&$3"
}

log_in() {
    echo operations-of-the-lab | luci user add admin --role administrator
    submit /login /login 'name=admin&password=operations-of-the-lab' >/dev/null
    submit /account /account/tokens 'token-name=lab&token-role=administrator&token-cluster=' |
        grep -oP 'id="token-secret">\K[^<]*' >token
}

# Arguments: method, route, body. The response is in $response.
call() {
    response=$(browse -H "Authorization: Bearer $(cat token)" -X "$1" "$luci/api/v1/$2" ${3:+--json "$3"}) ||
        { echo "$response" && exit 1; }
}

request() { call POST "clusters/lab/services/service:$service/actions/$1" "$2"; }

# Like `call`, for a route that starts a task. Waits for its end, and gives it up with exit code 3 if it fails.
api() {
    call "$@"
    task=$(field id <<<"$response" 2>/dev/null || field task <<<"$response")
    while call GET "tasks/$task"; do
        case $(field state <<<"$response") in
        done) return ;;
        confirm) call POST "tasks/$task/confirm" ;;
        failed) echo "$response" && call POST "tasks/$task/give-up" && exit 3 ;;
        *) sleep 1 ;;
        esac
    done
}
