//! Reports, for the services of this node, the failed jobs of timers and the certificates that expire soon. Neither
//! moves a service: the next node would have the same fault.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use machine::systemd::{self, Bus, Server};
use machine::ticks;
use model::agents::servers::units_of;
use model::conf::services::client_checks::CheckKind;
use model::conf::types::{Conf, Service};
use model::ids::{NodeName, ServiceName, Time};
use model::rhel6_text::{ServiceState, shell_word};
use model::sentence;
use model::sentence::Sentence;
use model::status::{Alarm, AlarmKind};
use node::client_checks::tls::{database_certificate, served_certificate};
use time::OffsetDateTime;
use tokio::sync::{mpsc, watch};

use super::{AlarmReport, AlarmSource};
use crate::control::status_stream::Feed;

/// For a service that names a timer, or has an alarm.
const EVERY: Duration = Duration::from_secs(15);
const OTHERS_EVERY: Duration = Duration::from_secs(600);
const WARNING_MAX: time::Duration = time::Duration::days(30);

/// certbot renews when a third of the life is left.
fn expires_soon([from, until]: [OffsetDateTime; 2], now: OffsetDateTime) -> bool {
    until - now < WARNING_MAX.min((until - from) / 6_i32)
}

async fn alarms_of(service: &Service, node: &NodeName, at: Time) -> Vec<Alarm> {
    let mut found = Vec::new();
    let name = service.name.bare();
    for unit in units_of(service).iter().filter(|_| systemd::is_running()) {
        // The checks of the unit report a systemd that does not respond.
        for job in Box::pin(Server::read(&mut Bus::default(), unit)).await.iter().flat_map(Server::failed_jobs) {
            let cause = sentence!("The job {job} of {name} has failed on {node}", job, name, node);
            let unit = shell_word(job);
            let remedy = sentence!("Fix the cause of the failure, then run the job again.")
                .with_command(sentence!("To find the cause, run:"), format!("journalctl -u {unit}"))
                .with_command(sentence!("Then run on {by}:", by = node), format!("systemctl start {unit}"));
            found.push(Alarm::new(AlarmKind::Job, cause, remedy, at));
        }
    }
    let expiry = |dates: Option<[OffsetDateTime; 2]>, remedy: Sentence| {
        let [_, until] = dates.filter(|dates| expires_soon(*dates, OffsetDateTime::now_utc()))?;
        let date = until.date().to_string();
        let cause = sentence!("The certificate of {name} is valid only until {date}", name, date);
        Some(Alarm::new(AlarmKind::Certificate, cause, remedy, at))
    };
    for check in service.checks.iter().filter(|check| check.kind == CheckKind::Https) {
        let dates = Box::pin(served_certificate(check, node)).await;
        found.extend(expiry(dates, sentence!("Renew it on {node}, and reload the server", node)));
    }
    if let Some(database) = &service.database {
        let dates = Box::pin(database_certificate(database.kind, (Ipv4Addr::LOCALHOST, database.port).into())).await;
        let advice = sentence!("Renew it on all nodes. Then load it with:");
        let command = format!("ccs --restartdatabase {}", shell_word(name));
        found.extend(expiry(dates, Alarm::remedy_with(advice, command)));
    }
    found.dedup();
    found.into_iter().map(|alarm| Alarm { service: Some(service.name.clone()), ..alarm }).collect()
}

/// Runs until the driver ends.
pub(crate) async fn run(
    (mut confs, reports): (watch::Receiver<Option<Arc<Conf>>>, mpsc::Sender<AlarmReport>),
    feed: Feed,
) {
    let mut resting = BTreeMap::<ServiceName, Instant>::new();
    let mut has_alarms = false;
    loop {
        ticks::sleep(EVERY).await;
        let is_new = confs.has_changed().unwrap_or_default();
        resting.retain(|_, since| !is_new && since.elapsed() < OTHERS_EVERY);
        let conf = confs.borrow_and_update().clone();
        let status = feed.status();
        let mut alarms = Vec::new();
        let Some((conf, node)) = conf.zip(status.nodes.iter().find(|node| node.local)) else { continue };
        let own = status
            .services
            .iter()
            .filter(|it| it.state == ServiceState::Started && it.owner.as_ref() == Some(&node.name));
        let due: Vec<&Service> =
            own.filter(|it| !resting.contains_key(&it.name)).filter_map(|it| conf.service(&it.name)).collect();
        for service in due {
            let found = alarms_of(service, &node.name, status.at).await;
            if found.is_empty() && !units_of(service).iter().any(|unit| unit.ends_with(".timer")) {
                resting.insert(service.name.clone(), Instant::now());
            }
            alarms.extend(found);
        }
        let had_alarms = std::mem::replace(&mut has_alarms, !alarms.is_empty());
        if (had_alarms || has_alarms) && reports.send(AlarmReport::Found(AlarmSource::Upkeep, alarms)).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificate_is_reported_after_its_renewal_was_due() {
        let day = |number| OffsetDateTime::UNIX_EPOCH + time::Duration::days(number);
        for (life, left, expected) in
            [(90, 29, false), (90, 14, true), (45, 14, false), (45, 7, true), (3650, 31, false)]
        {
            assert_eq!(expires_soon([day(0), day(life)], day(life - left)), expected, "{left} of {life}");
        }
    }
}
