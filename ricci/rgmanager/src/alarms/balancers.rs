//! Finds the load balancers of this node that have no real server. They stay started, and serve their fallback page.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use machine::atomic_files::off_loop;
use management::setup::balancer::{TABLE, read_table, without_server};
use model::agents::mapping;
use model::conf::services::start_order::start_order;
use model::conf::types::Conf;
use model::ids::ServiceName;
use model::sentence;
use model::status::{Alarm, AlarmKind};
use tokio::sync::watch;

use super::{AlarmReport, AlarmSource, Context};
use crate::resources::agents::instance;

/// The agent `lvs` keeps the configuration of each running load balancer here.
const FOLDER: &str = "/run/cluster/lvs";

/// An alarm needs two looks, because ldirectord adds a server only after its first check.
const LOOK_EVERY: Duration = Duration::from_secs(10);

pub(super) async fn run(Context { node, clock, reports }: Context, mut conf: watch::Receiver<Option<Arc<Conf>>>) {
    let mut before = Vec::new();
    loop {
        let files = conf.borrow_and_update().as_deref().map(files).unwrap_or_default();
        let has_balancers = !files.is_empty();
        let found = off_loop(move || unserved(files)).await;
        let alarm = |(service, address): &(ServiceName, String)| {
            let cause = sentence!(
                "The load balancer on {node} has no real server (back end) available for {address}",
                node,
                address
            );
            let remedy = sentence!(
                "Check the real servers and their weights. See the ldirectord log on {node} for the cause",
                node
            );
            Alarm { service: Some(service.clone()), ..Alarm::new(AlarmKind::Other, cause, remedy, clock.now()) }
        };
        let alarms = found.iter().filter(|one| before.contains(*one)).map(alarm).collect();
        if reports.send(AlarmReport::Found(AlarmSource::Balancers, alarms)).await.is_err() {
            return;
        }
        before = found;
        if has_balancers {
            tokio::time::sleep(LOOK_EVERY).await;
        } else if conf.changed().await.is_err() {
            return;
        }
    }
}

fn files(conf: &Conf) -> Vec<(ServiceName, String)> {
    let mut files = Vec::new();
    for service in &conf.services {
        for resource in start_order(service).into_iter().filter(|resource| resource.kind == "lvs") {
            let usual = instance(service.instance(), &resource.name);
            let name = mapping::instance(resource).unwrap_or(&usual);
            files.push((service.name.clone(), format!("{FOLDER}/{name}.cf")));
        }
    }
    files
}

/// The addresses of the virtual services, each with its service.
fn unserved(files: Vec<(ServiceName, String)>) -> Vec<(ServiceName, String)> {
    let Ok(table) = fs::read_to_string(TABLE).map(|text| read_table(&text)) else { return Vec::new() };
    let of_file = |(service, file): (ServiceName, String)| {
        let config = fs::read_to_string(file).unwrap_or_default();
        without_server(&config, &table).into_iter().map(move |address| (service.clone(), address))
    };
    files.into_iter().flat_map(of_file).collect()
}
