//! Which versions have served. The owner observes that, and the standbys keep those versions for a `fallback`.

use std::time::{Duration, SystemTime};

use machine::systemd::{self, LoadTimes, Reloads};
use management::wire::service_files::{Programs, file_names, sync_command};
use model::ids::NodeName;
use model::rhel6_text::shell_word;
use model::sentence;
use model::sentence::Sentence;
use node::service_files::Result;
use node::service_files::messages::ScanResponse;
use node::service_files::version::Version;

use super::context::{Context, ScanHistory};
use super::local::served::{self, ServedVersion, Usage};
use super::peer::Question;
use super::standby::fetch_contents;

/// A server that rejects its settings can exit a moment after its start.
const STABLE: Duration = Duration::from_secs(10);
/// Without a unit or a client check, only the next check of the agent shows that.
const STABLE_UNWATCHED: Duration = Duration::from_secs(40);

fn units(ctx: &Context) -> Vec<String> {
    let service = ctx.conf.service(&ctx.name).filter(|_| systemd::is_running());
    service.map(|service| Programs::of(service).units).unwrap_or_default()
}

/// Whether the service has served long enough since its start.
pub(super) fn is_stable(ctx: &Context) -> bool {
    let Some(service) = ctx.shown().filter(|service| service.is_served() && !service.partial) else {
        return false;
    };
    let needed = if service.checks.is_empty() && units(ctx).is_empty() { STABLE_UNWATCHED } else { STABLE };
    let now = commands::terminal::clock::now();
    service.last_transition.is_none_or(|at| Duration::from_millis(now.since_ms(at)) >= needed)
}

async fn reloads(ctx: &Context) -> Result<Reloads> {
    let read = Box::pin(Reloads::read(&units(ctx))).await;
    read.map_err(|error| sentence!("cannot read {path}: {error}", path = systemd::SOCKET, error = error.to_string()))
}

/// A server that has refused new settings still runs with its former ones, so it passes every check.
pub(super) async fn failed_reload(ctx: &Context) -> Result<Option<Sentence>> {
    let failed = reloads(ctx).await?.failed;
    Ok(failed.map(|unit| {
        sentence!(
            "the last reload of {unit} has failed. Correct the files, then run: systemctl reload {word}",
            unit,
            word = shell_word(&unit)
        )
    }))
}

/// A version that servers have read. It has served once they have lasted, even if the files are edited meanwhile.
pub(super) struct LoadedVersion {
    version: ServedVersion,
    starts: Vec<SystemTime>,
}

/// On the owner: notes whether its servers run with the current version.
pub(super) async fn observe(ctx: &Context, memory: &mut ScanHistory) -> Result<ScanResponse> {
    let look = ctx.replica(|replica, ctx| {
        let known = replica.usage_of_current();
        let changed = if known == Some(Usage::Started) { None } else { replica.unchanged_since(&ctx.files)? };
        Ok(replica.current().zip(changed).map(|(current, changed)| (current, changed, known)))
    });
    let unproven = look.await?;
    if unproven.is_none() && memory.loaded.is_none() {
        return Ok(ScanResponse::Fine);
    }
    let Reloads { mut times, failed } = reloads(ctx).await?;
    if units(ctx).is_empty() {
        times.extend(ctx.store.last_start_time().map(|started| LoadTimes { started, reloaded: None }));
    }
    let starts = Vec::from_iter(times.iter().map(|server| server.started));
    memory.loaded.take_if(|loaded| loaded.starts != starts);
    let mut response = ScanResponse::Fine;
    if let Some((current, changed, known)) = unproven {
        let usage = served::usage(&times, changed);
        if let Some(unit) = failed.filter(|_| known.is_none() && usage != Some(Usage::Started)) {
            response = of_failed_reload(ctx, &unit, &current);
        } else if let Some(usage) = usage.filter(|usage| Some(*usage) > known) {
            let version = ServedVersion { id: current.id().to_owned(), usage };
            memory.loaded = Some(LoadedVersion { version, starts: starts.clone() });
        }
    }
    // An administrator can have restarted a unit a moment ago.
    let has_lasted = starts.iter().all(|start| start.elapsed().is_ok_and(|age| age >= STABLE));
    if let Some(loaded) = memory.loaded.take_if(|_| has_lasted && is_stable(ctx)) {
        ctx.replica(move |replica, _| replica.note_served(&[loaded.version])).await?;
    }
    Ok(response)
}

/// The reload came after the edit had become a version.
fn of_failed_reload(ctx: &Context, unit: &str, current: &Version) -> ScanResponse {
    let cause = sentence!(
        "The last reload of {unit} on {node} has failed, so {name} may not start with the changes to {files}",
        unit,
        node = ctx.me,
        name = ctx.name.bare(),
        files = file_names(&current.about.changed, current.about.changed_count)
    );
    let back = format!("{} version=NUMBER", sync_command(&ctx.name, &ctx.me));
    let remedy = sentence!("Correct the files on {node}.", node = ctx.me)
        .with_command(sentence!("Then run on {by}:", by = ctx.me), format!("systemctl reload {}", shell_word(unit)))
        .with_command(sentence!("To go back to an earlier version, run:"), back);
    ScanResponse::Problem { cause, remedy, source: None }
}

/// On a standby: keeps the versions that have served, also those that it has missed.
pub(super) async fn follow(ctx: &Context, owner: &NodeName, offered: Vec<ServedVersion>) -> Result<()> {
    let served = offered.clone();
    let lacking =
        ctx.replica(move |replica, _| replica.note_served(&served).map(|()| replica.lacking(&served))).await?;
    for ServedVersion { id, usage } in offered.into_iter().filter(|version| lacking.contains(&version.id)) {
        let version: Version = ctx.ask(owner, Question::Version { id: id.clone() }).await?;
        // Contents are given only for the paths that are declared now.
        if version.id() == id && version.fits(&ctx.files) {
            let version = std::sync::Arc::new(version);
            Box::pin(fetch_contents(ctx, owner, &version)).await?;
            ctx.replica(move |replica, _| replica.keep_served(&version, usage)).await?;
        }
    }
    Ok(())
}
