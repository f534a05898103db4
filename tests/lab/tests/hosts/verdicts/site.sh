#!/bin/bash
# Two applications, and what administrators do to them: web is nginx with TLS and PHP, and shop is gunicorn, whose Redis
# is on a third machine. Arguments: a function of this file. Each machine runs it, and does its own part.
set -e
umask 022
web=10.77.0.80 shop=10.77.0.81 backend=10.77.0.201
site=/etc/nginx/sites-available/default live=/etc/letsencrypt/live/www modules=/usr/lib/python3/dist-packages

host=$(hostname)
owner() { [ "$host" != node1 ] || "$@"; }
standby() { [ "$host" != node2 ] || "$@"; }
third() { [ "$host" != luci ] || "$@"; }
nodes() { [ "$host" = luci ] || "$@"; }
put() { printf '%s\n' "${@:2}" >"$1"; }
append() { printf '%s\n' "${@:2}" >>"$1"; }
reload() { owner systemctl reload nginx; }
restart() { owner clusvcadm -R "$1"; }

# Arguments: a serial number, the days of validity. The layout is that of certbot.
certificate() {
    local archive=${live/live/archive}
    mkdir -p "$live" "$archive"
    openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=www -keyout "$archive/key$1.pem" -out /root/request
    openssl x509 -req -in /root/request -key "$archive/key$1.pem" -days "$2" -out "$archive/chain$1.pem"
    ln -sf "../../archive/www/chain$1.pem" $live/fullchain.pem
    ln -sf "../../archive/www/key$1.pem" $live/privkey.pem
}

applications() {
    echo ricci:westos | chpasswd
    useradd -r shop
    mkdir -p /opt/shop /etc/shop
    install -do shop /var/lib/shop
    append /etc/hosts "$backend cache"
    put /var/www/html/index.html home
    put /var/www/html/a.php '<?php echo "php";'
    put /etc/shop/shop.env REDIS_HOST=cache REDIS_PASSWORD=first SPOOL=/var/lib/shop
    systemctl enable --now "$(basename /lib/systemd/system/php*-fpm.service)"
    sed -i /^IPT_SYSCTL/d /etc/default/ufw
    certificate 1 90
    put $site 'server {' 'listen 80 default_server;' 'listen 443 ssl default_server;' 'root /var/www/html;' \
        "ssl_certificate $live/fullchain.pem;" "ssl_certificate_key $live/privkey.pem;" \
        'location ~ \.php$ {' 'include snippets/fastcgi-php.conf;' 'fastcgi_pass unix:/run/php/php-fpm.sock;' '} }'
    cat >/opt/shop/shop.py <<'END'
import os, redis
def app(request, respond):
    redis.Redis(os.environ["REDIS_HOST"], password=os.environ["REDIS_PASSWORD"], socket_timeout=2).incr("visits")
    with open(os.environ["SPOOL"] + "/last", "w") as last:
        last.write("visit")
    respond("200 OK", [])
    return [b"release1"]
END
    put /etc/systemd/system/shop.service '[Service]' Type=notify User=shop WorkingDirectory=/opt/shop TimeoutStopSec=5 \
        EnvironmentFile=/etc/shop/shop.env 'ExecStart=/usr/bin/gunicorn -b 0.0.0.0:8000 shop:app'
    systemctl daemon-reload
}

setup() {
    third systemd-run redis-server --bind $backend --requirepass first --save ''
    nodes applications
}

# What a client gets.
answers() {
    get() { curl -skf --noproxy '*' -m 30 "$@" || echo error; }
    {
        get -H Host:blog.example.org http://$web/
        timeout 30 openssl s_client -connect $web:443 </dev/null | openssl x509 -checkend 0 >&2 || echo certificate-error
        get https://$web/a.php && echo
        get http://$shop:8000/
    } 2>/dev/null | xargs
}

firewall() {
    ufw logging off
    for ports in 11111,8000/tcp 5404:5412/udp "$@"; do ufw allow "$ports"; done
    ufw --force enable
}

# Harmful cases, and the repairs of those that the cluster cannot prevent.
vhost() {
    owner mkdir /var/www/blog
    owner put /var/www/blog/index.html blog
    owner put /etc/nginx/sites-available/blog 'server {' 'listen 80;' 'server_name blog.example.org;' 'root /var/www/blog;' '}'
    owner ln -s ../sites-available/blog /etc/nginx/sites-enabled
    reload
}
repair_vhost() { nodes rm -f /etc/nginx/sites-*/blog; reload; }
expired() { standby certificate 1 0; owner certificate 2 90; reload; }
repair_expired() { standby certificate 1 90; }
nokey() { owner cp $live/privkey.pem /etc/nginx/new.key; nodes sed -i s,$live/privkey.pem,/etc/nginx/new.key, $site; reload; }
repair_nokey() { nodes sed -i s,/etc/nginx/new.key,$live/privkey.pem, $site; nodes rm -f /etc/nginx/new.key; }
module() { standby mv $modules/redis /root; }
repair_module() { standby mv /root/redis $modules; }
release() { owner sed -i s/release1/release2/ /opt/shop/shop.py; restart shop; }
repair_release() { standby sed -i s/release1/release2/ /opt/shop/shop.py; }
password() {
    third redis-cli -h $backend -a first config set requirepass second
    owner sed -i s/first/second/ /etc/shop/shop.env
    restart shop
}
repair_password() { standby sed -i s/first/second/ /etc/shop/shop.env; }
closed() { owner firewall 80,443/tcp; standby firewall; }
repair_closed() { nodes ufw --force reset; }
taken() { standby systemctl start apache2; }
repair_taken() { standby systemctl stop apache2; }
rights() { standby chown -R root /var/lib/shop; }
repair_rights() { standby chown -R shop /var/lib/shop; }
allowlist() {
    third nft 'add table inet f; add chain inet f i { type filter hook input priority 0; }
        add rule inet f i tcp dport 6379 ip saddr 10.77.0.12 drop'
}
repair_allowlist() { third nft delete table inet f; }
forgotten() { standby systemctl stop rgmanager; }
repair_forgotten() { standby systemctl start rgmanager; }
fence() { standby ip link set eth2 down; }
repair_fence() { standby ip link set eth2 up; standby fence_node -S node1; }

# Harmless cases. They add up.
opened() { nodes firewall 80,443/tcp; }
by_address() {
    nodes nft "add table inet f; add chain inet f i { type filter hook input priority 0; }
        add rule inet f i ip daddr != { $web, $shop } tcp dport { 80, 443, 8000 } drop"
}
tuning() {
    standby sed -i 's/worker_processes auto/worker_processes 1/' /etc/nginx/nginx.conf
    standby append /etc/systemd/system/shop.service LimitNOFILE=8192
    standby systemctl daemon-reload
}
renewed() { owner certificate 3 90; reload; }
# Another build of the program, as after an update of one node.
patched() { standby cp /usr/sbin/nginx /root; standby append /root/nginx 2; standby mv /root/nginx /usr/sbin; }
monitor() {
    nodes put /etc/nginx/conf.d/status.conf 'server {' "listen 10.78.0.1${host#node}:8080;" 'location / { stub_status; }' '}'
    reload
}
leftovers() {
    for file in $site /etc/nginx/nginx.conf /etc/shop/shop.env /var/www/html/index.html; do owner cp "$file" "$file.bak"; done
    owner put /etc/nginx/conf.d/old.conf.disabled 'gzip off;'
    standby cp /etc/nginx/nginx.conf /etc/nginx/nginx.conf.dpkg-dist
}
header() { nodes sed -i "1i # generated for $host at $(date +%T.%N)" $site /etc/nginx/nginx.conf /etc/shop/shop.env; }
bound() {
    nodes sed -i -E "s/listen (80|443)/listen $web:\1/" $site
    nodes sed -i s/0.0.0.0/$shop/ /etc/systemd/system/shop.service
    nodes systemctl daemon-reload
    restart web
    restart shop
}
uid() { standby usermod -u 1500 shop; standby chown -R shop /var/lib/shop; }
label() {
    nodes put /etc/nginx/conf.d/label.conf "add_header X-Served-By $host;"
    nodes append /etc/shop/shop.env "INSTANCE=$host"
    reload
}
runtime() {
    nodes put /etc/nginx/conf.d/cache.conf 'proxy_cache_path /var/lib/nginx/cache keys_zone=c:1m;'
    owner mkdir -p /var/www/html/.well-known/acme-challenge
    owner touch /var/www/html/.well-known/acme-challenge/a /var/lib/shop/thumb
    owner python3 -m compileall -q /opt/shop
    owner mv /var/log/nginx/access.log /var/log/nginx/access.log.1
    reload
}

"$@"
