//! The test of a watchdog behind a fence device, which a power cycle never reaches.

use std::time::Duration;

use management::health::telling_line;
use management::wire::api::WatchdogTest;
use model::ids::{BootId, NodeName};
use model::sentence;
use model::sentence::Text;

use super::Step;
use super::power_cycle::{RETURN_WAIT, begin_again, drain, not_back};
use crate::runner::cluster::View;
use crate::runner::context::Context;
use crate::runner::failure::{Failure, Result};
use crate::runner::task::NoteKey;

/// A node arms its watchdog just after it has joined or the configuration has changed, and may first load softdog.
const ARM_WAIT: Duration = Duration::from_secs(8);
/// How long the status may still show a node that has reset.
const STATUS_WAIT: Duration = Duration::from_secs(30);

/// Also returns if the node cannot arm it; the caller reports that.
pub(super) async fn wait_until_armed(ctx: &Context<'_>, name: &NodeName) -> Result<()> {
    let has_ended = |view: &View| !view.is_member(name) || view.node(name).is_some_and(|own| own.watchdog.is_some());
    ctx.until(ARM_WAIT, &has_ended).await.map(drop)
}

/// The boot ID of a member that is not being fenced.
fn boot_of(view: &View, name: &NodeName) -> Option<BootId> {
    view.node(name).filter(|own| view.is_member(name) && own.fencing.is_none())?.boot_id.clone()
}

/// Lets the watchdog of the drained node expire, and waits until the node has joined again.
pub(super) async fn reset(ctx: &Context<'_>, testers: &[NodeName]) -> Result<Text> {
    let name = ctx.node()?;
    let note = NoteKey::OfStep(Step::Watchdog.name(), Some(name));
    let asked = ctx.recall::<BootId>(note).await?;
    if asked.is_some() {
        // The earlier attempt may have reset the node a moment ago.
        ctx.until(STATUS_WAIT, &|view| boot_of(view, name) != asked).await?;
    }
    let now = boot_of(&ctx.cluster.view().await, name);
    let before = match asked {
        // An earlier attempt has reset the node.
        Some(asked) if Some(&asked) != now.as_ref() => asked,
        _ => {
            // A retry can come long after the drain.
            drain(ctx).await?;
            let unknown =
                || Failure::refused(sentence!("the boot ID of {name} is unknown; cannot verify a reboot", name));
            let before = now.ok_or_else(unknown)?;
            ctx.keep(note, &before).await?;
            expire(ctx, name, testers).await?;
            ctx.until(STATUS_WAIT, &|view| boot_of(view, name).as_ref() != Some(&before)).await?;
            before
        }
    };
    let view = ctx.until(RETURN_WAIT, &|view| boot_of(view, name).is_some()).await?;
    let own = view.as_ref().and_then(|view| view.node(name)).ok_or_else(|| not_back(name))?;
    if own.boot_id.as_ref() == Some(&before) {
        let text = sentence!(
            "the watchdog did not reset {name}. Check that the watchdog is enabled in the firmware settings of \
             the node",
            name
        );
        return Err(Failure::refused(text));
    }
    begin_again(ctx, own).await?;
    Ok("proven: the watchdog has reset the node".into())
}

async fn expire(ctx: &Context<'_>, name: &NodeName, testers: &[NodeName]) -> Result<()> {
    let alone = || Failure::refused(sentence!("no other paired cluster member can fence {name}", name));
    let tester = testers.iter().find(|tester| *tester != name).ok_or_else(alone)?;
    let tested = ctx.cluster.call(tester, calls::TEST_WATCHDOG, &WatchdogTest { node: name.clone() }).await?;
    if tested.succeeded {
        return Ok(());
    }
    Err(Failure::refused(sentence!("failed: {said}", said = telling_line(&tested.output))))
}
