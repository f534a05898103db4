//! The servers, one row each. `{pg}` and `{php}` stand for the versions of the hosts' Debian.

pub(super) struct Row {
    pub(super) name: &'static str,
    /// Empty for a program of the administrator.
    pub(super) package: &'static str,
    /// The units that apt enables. The first is the one that people name.
    pub(super) units: &'static str,
    /// For `--addfromtemplate`. Default: the template systemd with the first unit.
    pub(super) options: &'static str,
    /// A part of what that command must print.
    pub(super) proposed: &'static str,
    /// The command lines of its processes.
    pub(super) pattern: &'static str,
    /// The least configuration.
    pub(super) setup: &'static str,
    /// Runs on the client, with the address in `$a` and a new word in `$word`.
    pub(super) client: &'static str,
    /// Runs on the holder of the address afterwards, if the client cannot see the result.
    pub(super) effect: &'static str,
}

/// Functions for clients. `ask PORT TEXT` prints the first line from a TCP server. `udp PORT HEX OWN_PORT` prints the
/// answer in hexadecimal.
pub(super) const CLIENT_TOOLS: &str = r#"
get() { curl -sf -m 8 --noproxy '*' "$@"; }
ask() { exec 3<>/dev/tcp/$a/$1 && printf "$2" >&3 && head -n1 <&3; }
udp() { perl -MIO::Socket::INET -e 'alarm 4; my $s = IO::Socket::INET->new(Proto => "udp", LocalPort => $ARGV[3]) or die;
    $s->send(pack("H*", $ARGV[2]), 0, pack_sockaddr_in($ARGV[1], inet_aton($ARGV[0])));
    $s->recv(my $answer, 2000); print unpack("H*", $answer)' $a "$@"; }
resolve_localhost() { udp $1 000101000001000000000000096c6f63616c686f73740000010001 0 | grep 7f000001; }
"#;

const ROW: Row = Row {
    name: "",
    package: "",
    units: "",
    options: "",
    proposed: "",
    pattern: "",
    setup: ":",
    client: ":",
    effect: "",
};

/// A server whose package and unit have its name.
const fn row(name: &'static str, pattern: &'static str, client: &'static str) -> Row {
    Row { name, package: name, units: name, pattern, client, ..ROW }
}

pub(super) const SERVERS: &[Row] = &[
    Row {
        setup: r"printf 'frontend f\n bind :8081\n http-request return status 200\n' >>/etc/haproxy/haproxy.cfg",
        proposed: "Client check: http 8081",
        ..row("haproxy", "^/usr/sbin/haproxy", "get http://$a:8081/")
    },
    Row { options: "template=apache", ..row("apache2", "^/usr/sbin/apache2", "get http://$a/") },
    Row {
        package: "php{php}-fpm",
        units: "php{php}-fpm nginx",
        options: "template=nginx units=php{php}-fpm",
        setup: r"echo '<?php echo 6 * 7;' >/var/www/a.php; echo 'server { listen 8088; root /var/www; location / {
            fastcgi_index a.php; include fastcgi.conf; fastcgi_pass unix:/run/php/php{php}-fpm.sock; } }' >/etc/nginx/sites-available/default",
        ..row("php", "^php-fpm:", "get http://$a:8088/a.php | grep -x 42")
    },
    Row {
        setup: "sed -i 's/^-l 127.*/-l 0.0.0.0/; /^-l ::1/d' /etc/memcached.conf",
        proposed: "Client check: tcp 11211",
        ..row("memcached", "^/usr/bin/memcached", r"ask 11211 'version\r\n' | grep VERSION")
    },
    Row {
        package: "postgresql-{pg}",
        options: "template=postgresql",
        ..row("postgresql", "^/usr/lib/postgresql/{pg}/bin/postgres", "pg_isready -h $a")
    },
    Row {
        setup: "postconf myhostname=mail.test default_transport=error relay_transport=error smtpd_peername_lookup=no",
        proposed: "The data in /var/spool/postfix stays",
        ..row("postfix", "^/usr/lib/postfix/sbin/master", "get -X NOOP smtp://$a/")
    },
    Row {
        setup: "echo INTERFACESv4=eth0 >/etc/default/isc-dhcp-server
            echo 'ping-check off; subnet 10.77.0.0 netmask 255.255.255.0 { range 10.77.0.220 10.77.0.229; }' \
            >/etc/dhcp/dhcpd.conf",
        proposed: "Ports: 67/udp",
        // A DHCPDISCOVER that the client relays.
        client: "udp 67 $(printf 0101060100000007%032d0a4d00c8020000000007%0404d63825363350101ff%0120d 0 0 0) 67",
        ..row("isc-dhcp-server", "^/usr/sbin/dhcpd", "")
    },
    Row {
        proposed: "The data in /var/lib/ldap stays",
        ..row("slapd", "^/usr/sbin/slapd", "get ldap://$a/'?namingContexts?base' | grep dc=")
    },
    Row {
        units: "app.service app.socket",
        setup: r"cd /etc/systemd/system; printf '[Socket]\nListenStream=8000\n[Install]\nWantedBy=sockets.target\n' >app.socket
            printf '%s\n' '[Install]' Also=app.socket '[Unit]' After=app.socket '[Service]' Type=notify User=www-data KillMode=mixed \
            'ExecStart=/usr/bin/gunicorn wsgiref.simple_server:demo_app' >app.service; systemctl start app.socket",
        proposed: "Its other units: app.socket",
        ..row("gunicorn", "^/usr/bin/python3 /usr/bin/gunicorn", "get http://$a:8000/")
    },
    Row {
        name: "nightly",
        units: "job.timer",
        pattern: "^/bin/sleep 3600",
        setup: r"cd /etc/systemd/system; printf '[Service]\nType=oneshot\nExecStart=/bin/sleep 3600\n' >job.service
            printf '%s\n' '[Timer]' OnActiveSec=1 OnUnitInactiveSec=1 AccuracySec=1 '[Install]' WantedBy=timers.target >job.timer",
        effect: "pgrep -f '^/bin/sleep 3600'",
        ..ROW
    },
    Row {
        setup: "sed -i '/imtcp/s/^#//; /imklog/d' /etc/rsyslog.conf",
        effect: "timeout 3 sh -c \"until grep $word /var/log/syslog; do sleep 0.2; done\"",
        ..row("rsyslog", "^/usr/sbin/rsyslogd", "logger -T -n $a -P 514 $word")
    },
    Row { setup: "echo hello >/srv/tftp/f", ..row("tftpd-hpa", "^/usr/sbin/in.tftpd", "get tftp://$a/f | grep hello") },
    Row {
        setup: r"printf 'http_access allow localnet\npinger_enable off\nvisible_hostname a.test\n' >/etc/squid/conf.d/a.conf",
        ..row("squid", r"^(/usr/sbin/squid|\(squid-)", "get http://$a:3128/squid-internal-static/icons/SN.png")
    },
    Row {
        units: "named",
        setup: r#"cd /etc/bind; echo 'options { directory "/var/cache/bind"; recursion no; dnssec-validation no; notify no; };
            zone "localhost" { type primary; file "/etc/bind/own"; };' >named.conf
            printf '@ 60 %s\n' 'SOA @ root 1 60 60 60 60' 'NS @' 'A 127.0.0.1' >own"#,
        proposed: "Client check: dns 53",
        ..row("bind9", "^/usr/sbin/named", "resolve_localhost 53")
    },
    Row {
        units: "smbd nmbd",
        options: "template=samba",
        effect: "smbclient -N -L $a | grep IPC",
        ..row("samba", "^/usr/sbin/smbd", ": </dev/tcp/$a/445")
    },
    Row {
        setup: r"printf 'listener 1883\nallow_anonymous true\n' >/etc/mosquitto/conf.d/a.conf",
        proposed: "The data in /var/lib/mosquitto stays",
        ..row("mosquitto", "^/usr/sbin/mosquitto", "get -d 1 mqtt://$a/t")
    },
    Row {
        setup: "sed -i s/^anonymous_enable=NO/anonymous_enable=YES/ /etc/vsftpd.conf; echo hello >/srv/ftp/f",
        ..row("vsftpd", "^/usr/sbin/vsftpd", "get ftp://$a/f | grep hello")
    },
    Row {
        options: "template=systemd unit=tomcat10 port=8080",
        ..row("tomcat10", "^[^ ]*/java ", "get http://$a:8080/")
    },
    Row { package: "dovecot-imapd", ..row("dovecot", "^/usr/sbin/dovecot", "ask 143 '' | grep OK") },
    row("lighttpd", "^/usr/sbin/lighttpd", "get http://$a/"),
    Row {
        setup: r"printf '%s\n' server: 'port: 5300' 'interface: 0.0.0.0' 'access-control: 10.77.0.0/24 allow' \
            'local-zone: . refuse' >/etc/unbound/unbound.conf",
        ..row("unbound", "^/usr/sbin/unbound", "resolve_localhost 5300")
    },
    Row {
        setup: "echo BEANSTALKD_LISTEN_ADDR=0.0.0.0 >>/etc/default/beanstalkd",
        ..row("beanstalkd", "^/usr/bin/beanstalkd", r"ask 11300 'list-tube-used\r\n' | grep USING")
    },
    Row {
        setup: "echo 'Allow 10.77.0.0/24' >>/etc/tinyproxy/tinyproxy.conf",
        ..row("tinyproxy", "^/usr/bin/tinyproxy", r"ask 8888 'GET http://tinyproxy.stats/ HTTP/1.0\r\n\r\n' | grep 200")
    },
];
