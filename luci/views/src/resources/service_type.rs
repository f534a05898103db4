//! What a service is, in a word: `PostgreSQL`, `nginx`, `Samba`.

use backend::language;
use model::conf::types::{Resource, Service};

use super::kinds::kind_title;

/// Resources that only support a program.
const BASE: [&str; 9] = ["ip", "probe", "fs", "lvm", "netfs", "nfsclient", "drbd", "bind-mount", "clusterfs"];

/// The names of units, init scripts, agents and resource types, with their product.
const PRODUCTS: [(&[&str], &str); 15] = [
    (&["apache", "apache2", "httpd"], "Apache"),
    (&["bind9", "named"], "BIND"),
    (&["compose", "docker-compose"], "Compose"),
    (&["haproxy"], "HAProxy"),
    (&["lvs"], "LVS"),
    (&["mariadb"], "MariaDB"),
    (&["mysql", "mysqld"], "MySQL"),
    (&["nfs-server", "nfs-kernel-server", "nfsserver", "nfsexport", "exportfs"], "NFS"),
    (&["nginx"], "nginx"),
    (&["postfix"], "Postfix"),
    (&["postgresql", "pgsql", "pgsqlms"], "PostgreSQL"),
    (&["redis", "redis-server"], "Redis"),
    (&["samba", "smb", "smbd"], "Samba"),
    (&["valkey", "valkey-server"], "Valkey"),
    (&["vm", "VirtualDomain"], "VM"),
];

/// All resources of a tree, parents first.
pub(crate) fn flatten(tree: &[Resource]) -> Vec<&Resource> {
    tree.iter().flat_map(|resource| [resource].into_iter().chain(flatten(&resource.children))).collect()
}

/// The database, else the last known product, else the last program. Empty for addresses and storage alone.
pub fn service_type(service: &Service) -> String {
    if let Some(database) = &service.database {
        return database.kind.title().to_owned();
    }
    let mut programs = flatten(&service.tree);
    programs.retain(|resource| !BASE.contains(&resource.kind.as_str()));
    let product = programs.iter().rev().find_map(|resource| {
        let name = program(resource).unwrap_or(&resource.kind);
        PRODUCTS.iter().find(|(names, _)| names.contains(&name)).map(|(_, product)| *product)
    });
    let other = |resource: &&Resource| match program(resource) {
        Some(name) if name != service.name.bare() => name.to_owned(),
        _ => language::plain(&kind_title(&resource.kind)),
    };
    product.map(str::to_owned).or_else(|| programs.last().map(other)).unwrap_or_default()
}

/// The unit, script or agent, without its folder, provider, instance and suffix.
fn program(resource: &Resource) -> Option<&str> {
    let attribute = |name: &str| resource.attributes.get(name);
    let whole = match resource.kind.as_str() {
        "systemd" => attribute("unit"),
        "script" => attribute("file"),
        "ocf" | "replicated" => attribute("type").or_else(|| attribute("agent")),
        _ => None,
    };
    whole?.rsplit(['/', ':']).next()?.split(['@', '.']).next()
}

/// Without their prefix lengths.
pub(crate) fn addresses(service: &Service) -> impl Iterator<Item = &str> {
    let ips = flatten(&service.tree).into_iter().filter(|resource| resource.kind == "ip");
    ips.filter_map(|ip| ip.attributes.get("address")?.split('/').next())
}

/// The first one.
pub(crate) fn address(service: &Service) -> Option<&str> {
    addresses(service).next()
}
