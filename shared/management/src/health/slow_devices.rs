//! Fence devices that answer, but so slowly that every failover waits for them.

use model::agents::fence_targets::speaks_ipmi;
use model::conf::types::{Conf, FenceInstance};
use model::rhel6_text::shell_word;
use model::sentence;
use model::sentence::Sentence;
use model::status::{CheckCode, FenceEvidence, FenceState, Hazard};

/// Without a cipher suite, ipmitool asks the board for its list. Some boards never answer, which costs 10 s.
const SLOW_QUERY_MS: u64 = 9_000;

/// The delay of a board whose query took this time, if the choice of a cipher suite can end it.
pub fn slow_board(device: &FenceInstance, took_ms: u64) -> Option<Sentence> {
    if took_ms < SLOW_QUERY_MS || !speaks_ipmi(&device.agent) || device.argument("cipher").is_some() {
        return None;
    }
    Some(sentence!(
        "Without cipher=3, each call to {device} takes {seconds} s, and a failover needs several calls",
        device = device.device,
        seconds = took_ms / 1000
    ))
}

/// For a device that cluster.conf has.
pub fn cipher_advice(device: &FenceInstance) -> Sentence {
    sentence!("Set the cipher suite to 3; newer BMCs may need 17 instead.")
        .with_command(sentence!("Run:"), format!("ccs --setfencedev {} cipher=3", shell_word(&device.device)))
}

/// What rgmanager adds to the status. The query of a method stops at its first power device that reports "on".
pub fn slow_board_hazard(conf: &Conf, evidence: &FenceEvidence) -> Option<Hazard> {
    let took_ms = evidence.took_ms.filter(|_| evidence.state == FenceState::Answered)?;
    let method = conf.node(&evidence.node)?.methods.iter().find(|method| method.name == evidence.method)?;
    let device = method.power_devices().into_iter().next()?;
    Some(Hazard {
        code: CheckCode::SlowFenceDevice.row().name.to_owned(),
        node: evidence.node.clone(),
        object: Some(String::new()),
        problem: sentence!("{problem}.", problem = slow_board(&device, took_ms)?).into(),
        advice: cipher_advice(&device).into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_slow_board_without_a_cipher_suite_is_reported() {
        for (agent, argument, took_ms, is_reported) in [
            ("fence_ipmilan", "lanplus", 10_300, true),
            ("fence_idrac", "lanplus", 10_300, true),
            ("fence_ipmilan", "lanplus", 900, false),
            ("fence_ipmilan", "cipher", 10_300, false),
            ("fence_azure_arm", "msi", 10_300, false),
        ] {
            let arguments = vec![(argument.to_owned(), "1".to_owned())];
            let device = FenceInstance { device: "bmc".into(), agent: agent.into(), arguments };
            assert_eq!(slow_board(&device, took_ms).is_some(), is_reported, "{agent} {argument} {took_ms}");
        }
    }
}
