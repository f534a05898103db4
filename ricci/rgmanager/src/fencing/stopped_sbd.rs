//! Reads the SBD slots of this node while its daemon `sbd` is stopped.
//!
//! The other nodes stop relying on SBD when this node reports the stop. A node that is cut off cannot report it, so
//! they write their message and assume that it has reset.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use machine::atomic_files::off_loop;
use machine::process::stdout_if_success;
use machine::ticks;
use management::setup::storage::sbd::Slot;
use model::agents::sbd::SbdUse;
use model::conf::cluster::watchdog::CorosyncTimes;
use model::conf::types::Conf;
use model::ids::NodeId;
use node::fencing::sbd;
use tokio::sync::watch;

use crate::control::status_stream::Feed;

const INTERVAL: Duration = Duration::from_secs(2);
/// With `INTERVAL`, less than the shortest usual `msgwait`, 10 s.
const READ_LIMIT: Duration = Duration::from_secs(4);
/// The time within which this node notices the stop and sends its report.
const REPORT_TIME: Duration = Duration::from_secs(10);
/// The messages on which the daemon ends its node.
const FATAL_MESSAGES: [&str; 3] = ["reset", "off", "crashdump"];

/// Calls `reboot` when the daemon would have reset this node.
pub(crate) async fn run(me: NodeId, confs: watch::Receiver<Option<Arc<Conf>>>, feed: Feed, reboot: impl Fn()) {
    let mut stopped_since: Option<Instant> = None;
    let mut do_others_know = false;
    loop {
        ticks::sleep(INTERVAL).await;
        let Some(conf) = confs.borrow().clone() else { continue };
        let Some(usage) = conf.node_by_id(me).and_then(SbdUse::of_node) else { continue };
        if off_loop(sbd::daemon).await.is_running {
            stopped_since = None;
            do_others_know = false;
            continue;
        }
        let status = feed.status();
        let is_split = !status.waits_for_fencing_of.is_empty() || !status.quorum.quorate;
        // A split that began before the report would have shown by then.
        let proof_time = REPORT_TIME + Duration::from_millis(CorosyncTimes::configured(&conf).membership_ms());
        do_others_know |= stopped_since.get_or_insert_with(Instant::now).elapsed() > proof_time && !is_split;
        let messages = join_all(usage.disks.iter().map(|disk| read_message(disk, usage.slot))).await;
        if let Some(cause) = reset_cause(&messages, is_split && !do_others_know) {
            tracing::error!("sbd is not running, and {cause}: rebooting this node");
            reboot();
        }
    }
}

/// `None` if the disk or the slot cannot be read.
async fn read_message(disk: &str, name: &str) -> Option<String> {
    let list = stdout_if_success("/usr/sbin/sbd", &["-d", disk, "list"], READ_LIMIT).await?;
    Slot::read_all(&list).into_iter().find(|slot| slot.name.eq_ignore_ascii_case(name)).map(|slot| slot.message)
}

/// `messages` has one entry for each disk. `may_be_fenced`: other nodes may rely on SBD to fence this node now.
fn reset_cause(messages: &[Option<String>], may_be_fenced: bool) -> Option<&'static str> {
    if messages.iter().flatten().any(|message| FATAL_MESSAGES.contains(&message.as_str())) {
        return Some("another node has fenced this node");
    }
    let is_blind = !messages.is_empty() && messages.iter().flatten().count() * 2 <= messages.len();
    (is_blind && may_be_fenced).then_some("this node is cut off and cannot read most of the SBD disks")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_resets_for_a_message_or_if_it_could_miss_one() {
        let cases: [(&[Option<&str>], bool, bool); 7] = [
            (&[Some("clear")], true, false),
            (&[Some("test")], true, false),
            (&[Some("reset")], false, true),
            (&[None], false, false),
            (&[None], true, true),
            (&[None, Some("clear"), Some("clear")], true, false),
            (&[None, None, Some("clear")], true, true),
        ];
        for (messages, may_be_fenced, resets) in cases {
            let messages: Vec<_> = messages.iter().map(|message| message.map(str::to_owned)).collect();
            assert_eq!(reset_cause(&messages, may_be_fenced).is_some(), resets, "{messages:?} {may_be_fenced}");
        }
    }
}
