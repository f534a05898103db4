//! The programs on the hosts that the web clients and the waiting connections use.

use anyhow::Result;

use super::libraries::{self, PYTHON};
use super::{WAITING_PORT, pgbouncer};
use crate::database::{PASSWORD, USER};
use crate::{Endpoint, Lab, LabOptions, archives};

/// The back end of `/slow` and `/feed`. It also writes the file of `/download`.
pub const APPLICATION_UNIT: &str = "lab-application.service";
/// The back end of `/order`.
pub const SHOP_UNIT: &str = "lab-shop.service";
const WAITING_UNIT: &str = "lab-waiting.service";

/// Where the hosts see the Python libraries.
const LIBRARIES: &str = "/opt/kept-clients";

/// At 64 KiB per second, the download takes 20 s.
const WRITE_DOWNLOAD: &str = "sh -c 'test -e /var/www/html/download || yes %H | head -c 1280K >/var/www/html/download'";

const APACHE: &str = "LoadModule proxy_module /usr/lib/apache2/modules/mod_proxy.so
LoadModule proxy_http_module /usr/lib/apache2/modules/mod_proxy_http.so
LoadModule ratelimit_module /usr/lib/apache2/modules/mod_ratelimit.so
ProxyPass /slow http://127.0.0.1:8001/slow retry=0
ProxyPass /feed http://127.0.0.1:8001/feed retry=0 upgrade=websocket
<Location /download>
    SetOutputFilter RATE_LIMIT
    SetEnv rate-limit 64
</Location>
";

const NGINX: &str = "server {
    listen 80 default_server;
    listen [::]:80 default_server;
    root /var/www/html;
    proxy_http_version 1.1;
    location /download { limit_rate 64k; sendfile_max_chunk 8k; }
    location /order { proxy_pass http://127.0.0.1:8000; }
    location /slow { proxy_pass http://127.0.0.1:8001; }
    location /feed {
        proxy_pass http://127.0.0.1:8001;
        proxy_set_header Upgrade $http_upgrade;
        proxy_set_header Connection upgrade;
    }
}
";

impl LabOptions {
    /// Configures Apache and nginx for [`super::Client::of_web`]. The caller enables [`APPLICATION_UNIT`], or adds it
    /// to a service.
    pub fn with_application(self) -> Result<Self> {
        let service = format!("ExecStartPre={WRITE_DOWNLOAD}\nExecStart={PYTHON} application.py");
        Ok(self
            .bind(libraries::python()?, LIBRARIES)
            .file("/srv/lab/application.py", include_str!("application.py"), 0o644)
            .file("/etc/apache2/conf-enabled/application.conf", APACHE, 0o644)
            .file("/etc/nginx/sites-available/default", NGINX, 0o644)
            .with_python_unit(APPLICATION_UNIT, &service))
    }

    /// Adds [`SHOP_UNIT`] to the application: Django on gunicorn, behind nginx. It needs [`install_pgbouncer`].
    pub fn with_shop(self) -> Result<Self> {
        let service = format!(
            "Type=notify\nKillMode=mixed\nEnvironment=PGUSER={USER} PGPASSWORD={PASSWORD}\n\
             ExecStart={PYTHON} -m gunicorn --workers 2 --threads 4 --timeout 120 --bind 127.0.0.1:8000 shop\n\
             [Unit]\nAfter=pgbouncer.service"
        );
        let options = self.with_application()?.with_archives(&["pgbouncer"])?;
        Ok(options.file("/srv/lab/shop.py", include_str!("shop.py"), 0o644).with_python_unit(SHOP_UNIT, &service))
    }

    /// Every host accepts [`super::WaitingConnections`] at all of its addresses.
    pub fn with_waiting_server(self) -> Self {
        let service = format!("LimitNOFILE=16384\nExecStart={PYTHON} waiting_server.py {WAITING_PORT}");
        self.file("/srv/lab/waiting_server.py", include_str!("waiting_server.py"), 0o644)
            .with_python_unit(WAITING_UNIT, &service)
            .enable(WAITING_UNIT)
    }

    /// Apache and the waiting server otherwise accept IPv4 connections on IPv6 sockets.
    pub fn with_ipv4_sockets(self) -> Self {
        let drop_in = format!("/etc/systemd/system/{WAITING_UNIT}.d/ipv4.conf");
        let options = self.file(drop_in, "[Service]\nEnvironment=IPV4_ONLY=1\n", 0o644);
        options.file("/etc/apache2/ports.conf", "Listen 0.0.0.0:80\n", 0o644)
    }

    fn with_python_unit(self, name: &str, service: &str) -> Self {
        let unit = format!(
            "[Service]\nWorkingDirectory=/srv/lab\nEnvironment=PYTHONPATH={LIBRARIES}\n{service}\n\
             [Install]\nWantedBy=multi-user.target\n"
        );
        self.file(format!("/etc/systemd/system/{name}"), unit, 0o644)
    }
}

/// Installs, enables and starts the PgBouncer of the shop on a host.
pub fn install_pgbouncer(lab: &Lab, host: usize) -> Result<()> {
    lab.sh_ok(Endpoint::Host(host), &archives::install_line(&["pgbouncer"]))?;
    for (path, content) in pgbouncer::files("/etc/pgbouncer") {
        lab.put(host, path, content, 0o644)?;
    }
    lab.sh_ok(Endpoint::Host(host), "systemctl enable --now pgbouncer").map(drop)
}
