//! Starts failed containers again. One that clients need is always repaired, until `max_repairs` fails the service. Any
//! other is restarted as Docker would, and reported.

use std::time::Duration;

use anyhow::{Result, ensure};
use management::setup::applications::project::{ComposeService, Restart};
use model::conf::services::compose::Application;
use node::applications::compose::{ComposeRecord, Notice, uptime};
use node::applications::docker;

use super::budget::Budget;
use super::docker_compose;
use super::states::{ContainerObservation, State};

/// The time in which `max_repairs` count.
const WINDOW_S: u64 = 600;
/// As in Docker, the pause before a restart begins with this and doubles.
pub(super) const PAUSE: Duration = Duration::from_millis(100);
const DOUBLINGS_MAX: usize = 8;
/// A container with this many recent restarts is reported until it has run for a while.
const FAILING_FROM: usize = 3;
const CALM_S: u64 = 60;
/// A new container is reported if it is not ready by then.
const SLOW_AFTER: Duration = Duration::from_secs(20);

/// For each recent repair of a container or service, the seconds since then.
pub(crate) fn recent(record: &ComposeRecord, name: &str) -> Vec<u64> {
    let own = record.repairs.iter().filter(|(of, _)| of == name);
    own.map(|(_, at_s)| uptime().as_secs().saturating_sub(*at_s)).filter(|age_s| *age_s < WINDOW_S).collect()
}

async fn note(application: &Application, record: &mut ComposeRecord, name: &str, cause: &str) -> Result<()> {
    let now_s = uptime().as_secs();
    record.repairs.retain(|(_, at_s)| now_s.saturating_sub(*at_s) < WINDOW_S);
    record.repairs.push((name.to_owned(), now_s));
    record.write(application)?;
    docker_compose::log(application, &format!("{cause}; starting it again")).await;
    Ok(())
}

/// Fails with the cause if the container has used up its repairs.
pub(super) async fn count(
    application: &Application,
    record: &mut ComposeRecord,
    name: &str,
    cause: &str,
) -> Result<()> {
    let count = recent(record, name).len();
    ensure!(u32::try_from(count).is_ok_and(|count| count < application.max_repairs), "{cause}, after {count} repairs");
    note(application, record, name, cause).await
}

fn is_due(record: &ComposeRecord, name: &str) -> bool {
    let ages = recent(record, name);
    ages.last().is_none_or(|age_s| *age_s >= (PAUSE * (1_u32 << ages.len().min(DOUBLINGS_MAX))).as_secs())
}

/// A failure shows at the next check.
async fn restart(application: &Application, seen: &ContainerObservation) {
    if let Err(error) = docker::restart(&seen.container.id, seen.details.stop_grace).await {
        docker_compose::log(application, &error.to_string()).await;
    }
}

/// For a container that clients do not need.
pub(super) async fn follow_policy(
    application: &Application,
    record: &mut ComposeRecord,
    seen: &ContainerObservation,
) -> Result<()> {
    let name = seen.container.name();
    let count = record.restarts.get(name).copied().unwrap_or_default();
    let restarts = match seen.part.as_ref().map(|part| part.restart).unwrap_or_default() {
        _ if seen.part.is_some() && !seen.has_started() => true,
        Restart::Never => false,
        Restart::Always => true,
        Restart::OnFailure(most) => seen.details.exit_code != 0 && (most == 0 || count < most),
    };
    if seen.is_between_rounds() {
        restart(application, seen).await;
    } else if seen.state == State::Failed && restarts && is_due(record, name) {
        record.restarts.insert(name.to_owned(), count + 1);
        note(application, record, name, &seen.describe().await).await?;
        restart(application, seen).await;
    }
    Ok(())
}

/// Whether to create the removed container of a service that clients do not need.
pub(super) async fn may_recreate(
    application: &Application,
    record: &mut ComposeRecord,
    part: &ComposeService,
) -> Result<bool> {
    let is_wanted = part.restart == Restart::Always && is_due(record, &part.name);
    if is_wanted {
        note(application, record, &part.name, &format!("the container of {} was removed", part.name)).await?;
    }
    Ok(is_wanted)
}

pub(super) async fn repair(
    application: &Application,
    record: &mut ComposeRecord,
    seen: &ContainerObservation,
    budget: &Budget,
) -> Result<()> {
    if !seen.is_needed {
        return follow_policy(application, record, seen).await;
    }
    let has_time = || seen.is_warming_up(record) && record.age() < application.start_wait();
    if matches!(seen.state, State::Failed | State::Unhealthy) && !has_time() {
        count(application, record, seen.container.name(), &seen.describe().await).await?;
        budget.allow(seen.details.stop_grace);
        restart(application, seen).await;
    }
    Ok(())
}

pub(super) fn note_pids(record: &mut ComposeRecord, all: &[ContainerObservation]) {
    record.pids = all.iter().map(|it| (it.container.id.clone(), it.details.pid)).collect();
}

/// A server that anybody has restarted gets the time of a new one. Containers that shared its network have none until
/// they restart too.
pub(super) async fn follow_restarts(
    application: &Application,
    record: &mut ComposeRecord,
    all: &[ContainerObservation],
    budget: &Budget,
) -> Result<()> {
    let is_restarted =
        |it: &&ContainerObservation| record.pids.get(&it.container.id).is_some_and(|pid| *pid != it.details.pid);
    let (restarted, others): (Vec<&ContainerObservation>, Vec<&ContainerObservation>) =
        all.iter().filter(|it| it.details.runs()).partition(is_restarted);
    note_pids(record, all);
    for seen in restarted {
        let Some(part) = &seen.part else { continue };
        if seen.is_needed && !part.ports.is_empty() && seen.details.listens() == Some(false) {
            record.changed_at = Some(uptime());
            record.write(application)?;
        }
        for other in &others {
            if other.part.as_ref().is_some_and(|it| it.network_owner.as_ref() == Some(&part.name)) {
                let text = format!("the container {} has lost its network; starting it again", other.container.name());
                docker_compose::log(application, &text).await;
                budget.allow(other.details.stop_grace);
                restart(application, other).await;
            }
        }
    }
    Ok(())
}

/// Also notes which containers are healthy.
pub(super) fn notices(
    application: &Application,
    record: &mut ComposeRecord,
    all: &[ContainerObservation],
) -> Vec<Notice> {
    let was_healthy =
        |it: &&ContainerObservation| it.state == State::Healthy || record.were_healthy.contains(&it.container.id);
    record.were_healthy = all.iter().filter(was_healthy).map(|it| it.container.id.clone()).collect();
    let notice = |seen: &ContainerObservation| {
        let part = seen.part.as_ref().filter(|_| seen.has_started())?;
        let container = seen.container.name().to_owned();
        // Many workers have the image of a server, with its ports.
        let is_expected = part.is_awaited
            || seen.state == State::Unhealthy
            || (seen.is_needed && seen.state == State::Running && !part.ports.is_empty())
            || (seen.is_needed && seen.state == State::Starting && record.age() > 3 * SLOW_AFTER);
        if is_expected && record.age() < application.start_wait() && seen.is_warming_up(record) {
            return (record.age() >= SLOW_AFTER).then_some(Notice::Slow { container });
        }
        let ages = recent(record, &container);
        let keeps_failing = ages.len() >= FAILING_FROM && ages.last().is_some_and(|age_s| *age_s < CALM_S);
        // A single restart is no problem.
        let stays_down = seen.state == State::Failed && ages.last().is_none_or(|age_s| *age_s > 2);
        let is_failing = keeps_failing || stays_down || seen.state == State::Unhealthy;
        (!seen.is_needed && is_failing).then_some(Notice::Failing { container })
    };
    all.iter().filter_map(notice).collect()
}
