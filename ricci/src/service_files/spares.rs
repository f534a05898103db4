//! Makes the overlapping servers on a failover node read the files that it has just received. Otherwise a failover or
//! a prepared move would bring an earlier release back.

use std::time::{Duration, Instant};

use machine::systemd::{self, Bus, Server, systemctl};
use model::agents::servers::{WAIT_UNTIL_LISTENING, is_schedule, is_web_server, unit_of};
use model::conf::services::overlap::overlapping;
use model::conf::services::start_order::start_order;
use model::conf::types::Resource;

use super::context::Context;

/// For one command, and for a back end to open its port. systemd's default for a start.
const WAIT: Duration = Duration::from_secs(90);
const POLL: Duration = Duration::from_millis(100);

/// Only the units that run are affected. rgmanager reports one that fails, and starts it again.
pub(super) async fn reload(ctx: &Context) {
    let is_spare = ctx.owner().is_some_and(|owner| *owner != ctx.me) && systemd::is_running();
    let Some(spare) = ctx.conf.service(&ctx.name).filter(|_| is_spare).map(overlapping) else { return };
    for resource in start_order(&spare) {
        let Some(unit) = unit_of(resource).filter(|unit| !is_schedule(unit)) else { continue };
        if Bus::default().state(&unit).await.is_ok_and(|state| state.is_at_rest()) {
            continue;
        }
        // The reload of an application often keeps its code or its environment.
        let is_reloaded = is_web_server(&unit) && systemctl::succeeds(&["reload", "--", &unit], WAIT).await;
        if is_reloaded
            || (systemctl::succeeds(&["try-restart", "--", &unit], WAIT).await
                && Box::pin(is_ready(resource, &unit)).await)
        {
            tracing::info!("the spare {unit} of {} has read the new files", ctx.name);
        } else {
            tracing::warn!("cannot restart the spare {unit} of {} with the new files", ctx.name);
        }
    }
}

/// A planned move waits for this.
async fn is_ready(resource: &Resource, unit: &str) -> bool {
    let mapped = model::agents::mapping::map(resource);
    if !mapped.is_ok_and(|it| it.parameters.get(WAIT_UNTIL_LISTENING).is_some_and(|waits| waits == "true")) {
        return true;
    }
    let begun = Instant::now();
    let mut bus = Bus::default();
    while let Ok(server) = Box::pin(Server::read(&mut bus, unit)).await {
        if server.is_listening().await {
            return true;
        }
        if server.main().is_at_rest() || begun.elapsed() > WAIT {
            break;
        }
        tokio::time::sleep(POLL).await;
    }
    false
}
