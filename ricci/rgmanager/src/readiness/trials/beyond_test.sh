#!/bin/bash
# Runs the test of nginx, Apache or HAProxy, and lists what only their start opens, as lines "opens: KIND VALUE".
# Arguments: the command of the test. It has the user, environment and mounts of the server.
export LC_ALL=C
pairs_max=16

# Its option -T prints nothing unless the test may write.
of_nginx() {
    local files=$1 settings _
    cd "${files%/*}" || return
    for _ in {1..8}; do
        # shellcheck disable=SC2086 # These are patterns.
        settings=$(sed 's/#.*//' $files </dev/null | tr ';{}' '\n' | tr -d "\"'")
        awk '$1 == "listen" { print "address", $2 } $1 ~ /^(pid|error_log|access_log)$/ { print "output", $2 }' <<<"$settings"
        files=$(awk '$1 == "include" && !seen[$2]++ { print $2 }' <<<"$settings")
        [ "$files" ] || break
    done
}

of_haproxy() {
    local last word
    for word; do
        [ "$last" != -f ] || sed 's/#.*//' "$word" "$word"/*.cfg
        last=$word
    done | tr -d "\"'" | awk '
        $1 == ".if" { depth++ }
        $1 == ".endif" { depth-- }
        $1 == "unix-bind" && /prefix/ { has_prefix = 1 }
        depth || /transparent|namespace/ { next }
        $1 == "chroot" { print "folder", $2 }
        $1 == "stats" && $2 == "socket" { $1 = "bind"; $2 = $3 }
        $1 == "bind" {
            for (n = split($2, all, ","); n; n--) {
                sub(/.*@/, "", all[n])
                if (!sub(/\/[^\/]*$/, "", all[n])) print "address", all[n]
                else if (!has_prefix) print "folder", all[n]
            }
        }'
}

# mod_info prints the settings with their includes, conditions and variables resolved.
of_apache() {
    local module=/usr/lib/apache2/modules/mod_info.so settings kind first key public count=0
    [ ! -e $module ] || set -- "$@" -C "LoadModule info_module $module"
    settings=$("$@" -DDUMP_CONFIG -DDUMP_RUN_CFG | tr -d "\"'")
    [[ $settings = *'# In file'* ]] && cd "$(sed -n 's/^ServerRoot: //p' <<<"$settings")" || echo unread keys
    awk '
        { name = tolower($1) }
        name == "listen" && !/freebind/ { print "address", $2 }
        name == "sslengine" { is_on = tolower($2) == "on" }
        name == "sslcertificatefile" { certificate[++certificates] = $2 }
        name == "sslcertificatekeyfile" { key[++keys] = $2 }
        name ~ /^<\/?virtualhost|^serverroot:/ {
            for (n = 1; n <= certificates; n++) print (is_on && n <= keys ? "pair " certificate[n] " " key[n] : "unread keys")
            certificates = keys = is_on = 0
        }' <<<"$settings" | sort -u | while read -r kind first key; do
        if [ "$kind" != pair ]; then
            echo "$kind $first"
        elif ((++count > pairs_max)) || [[ ! -f $first || ! -f $key ]] || grep -qE 'ENCRYPTED|TSS2|PKCS#11' "$key" || ! hash openssl; then
            echo unread keys
        elif ! public=$(openssl x509 -noout -pubkey -in "$first") || [ "$public" != "$(openssl pkey -pubout -passin pass: -in "$key")" ]; then
            echo "wrong-key $key"
        fi
    done
}

said=$("$@" 2>&1)
code=$?
# nginx has accepted its settings before it opens its logs. Only root gets scratch copies of them.
write='syntax is ok.*\[emerg\][^"]*"([^"]*)" failed \((2|30):'
if [[ $code != 0 && $EUID != 0 && $said =~ $write ]]; then
    printf 'opens: %s\n' 'unread output' "output ${BASH_REMATCH[1]}"
elif [ $code != 0 ]; then
    printf '%s\n' "$said"
    exit $code
fi
case ${1##*/} in
nginx) [[ $said =~ configuration\ file\ (/[^ ]*)\ syntax ]] && of_nginx "${BASH_REMATCH[1]}" ;;
haproxy) of_haproxy "$@" ;;
*) of_apache "$@" ;;
esac 2>/dev/null | awk '!seen[$0]++ && !/[$]/ && ++count[$1] <= 64 { print "opens:", $0 }'
