//! Database and file servers that fail over without their data, as templates of earlier releases have created them.

use model::agents::servers::unit_of;
use model::conf::services::start_order::start_order;
use model::conf::services::without_fencing::has_storage;
use model::conf::types::{Conf, Service};
use model::ids::{NodeName, ServiceName};
use model::placement::is_allowed;
use model::sentence;
use model::status::{CheckCode, Hazard};

use crate::formats::commands;
use crate::wire::servers::plain_name;

/// Where the packaged server with this unit keeps the data of its clients; `None` for other units.
pub fn usual_data_directory(unit: &str, service: &str) -> Option<String> {
    let unit = unit.strip_suffix(".service").unwrap_or(unit);
    Some(match unit.split_once('@').map_or((unit, false), |(name, _)| (name, true)) {
        ("postgresql", true) => "/var/lib/postgresql".to_owned(),
        ("postgresql", false) => "/var/lib/pgsql".to_owned(),
        ("mariadb", _) => "/var/lib/mysql".to_owned(),
        ("redis" | "redis-server", _) => "/var/lib/redis".to_owned(),
        ("valkey" | "valkey-server", _) => "/var/lib/valkey".to_owned(),
        ("smb" | "smbd", _) => format!("/srv/{}", plain_name(service)),
        _ => return None,
    })
}

/// Only for a guarded unit with the name of its service, as a template creates it. Other services may have replicated
/// their data in a way that cluster.conf does not show.
fn directory_left_behind(service: &Service) -> Option<String> {
    let name = service.name.bare();
    let is_settled = service.keeps_local_data || service.copies || !service.depend.is_empty() || has_storage(service);
    if is_settled || !service.guards_starts {
        return None;
    }
    let own = start_order(service).into_iter().filter(|it| it.name.as_str().strip_prefix("systemd:") == Some(name));
    own.filter_map(unit_of).find_map(|unit| usual_data_directory(&unit, name))
}

/// What rgmanager adds to the status. `last_node`: where the service runs or last ran, which has its newest data.
pub fn local_data_hazard(conf: &Conf, name: &ServiceName, last_node: &NodeName) -> Option<Hazard> {
    let service = conf.service(name)?;
    let directory = directory_left_behind(service)?;
    let other = conf.nodes.iter().find(|it| it.name != *last_node && is_allowed(conf, service, it.id))?;
    let pair = format!("nodes={last_node},{}", other.name);
    let name = name.bare();
    let place = format!("mountpoint={directory}");
    let command =
        commands::line(["ccs", "--addfolder", name, &place, "size=20G", &pair, &format!("source={last_node}")]);
    let problem =
        sentence!("The data of {name} is only on {node}, so a failover serves other data.", name, node = last_node);
    let advice = sentence!(
        "Move the data into a replicated folder. If each node may keep its own data, or the data is on a network \
         file system, set local_data=1 for the service instead."
    );
    Some(Hazard {
        code: CheckCode::LocalData.row().name.to_owned(),
        node: last_node.clone(),
        object: Some(name.to_owned()),
        problem: problem.into(),
        advice: advice.with_command(sentence!("Check the mount point and the size, and run:"), command).into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advice(attributes: &str, resources: &str) -> Option<String> {
        let text = format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='n1' nodeid='1'/>\
             <clusternode name='n2' nodeid='2'/></clusternodes><rm><failoverdomains>\
             <failoverdomain name='one' restricted='1'><failoverdomainnode name='n2'/></failoverdomain>\
             </failoverdomains><service name='db' guard_starts='1' {attributes}>{resources}</service></rm></cluster>"
        );
        let conf = model::conf::load_view(&text).unwrap();
        local_data_hazard(&conf, &ServiceName::parse("db"), &"n2".into()).map(|it| it.advice.to_string())
    }

    #[test]
    fn database_of_a_template_without_storage_gets_the_command_that_replicates_its_data() {
        let server = "<ip address='192.0.2.1'/><systemd name='db' unit='mariadb.service'/>";
        let command = "ccs --addfolder db mountpoint=/var/lib/mysql size=20G nodes=n2,n1 source=n2";
        assert!(advice("", server).unwrap().ends_with(command), "{:?}", advice("", server));
        let disk = "<fs name='db' device='/dev/sdb' mountpoint='/var/lib/mysql'/>";
        for (attributes, resources) in [
            ("local_data='1'", server),
            ("domain='one'", server),
            ("", &format!("{disk}{server}")),
            ("", "<systemd name='db' unit='nginx.service'/>"),
        ] {
            assert_eq!(advice(attributes, resources), None, "{attributes} {resources}");
        }
    }
}
