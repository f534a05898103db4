//! Fencing in the active configuration that a new version would not get: a token timeout that costs healthy nodes their
//! power, and methods that can leave a node running.

use model::conf::cluster::fence_token;
use model::conf::cluster::unsafe_fencing::{self, NodeMachines, UnsafeFencing};
use model::conf::types::Conf;
use model::sentence;
use model::status::{CheckCode, Hazard};

/// What rgmanager adds to the status.
pub fn fence_hazards(conf: &Conf, machines: &NodeMachines) -> Vec<Hazard> {
    let of_fault = |UnsafeFencing { node, rule, device, cause, advice, .. }| Hazard {
        code: CheckCode::UnsafeFencing.row().name.to_owned(),
        node,
        object: Some(format!("{rule}/{device}")),
        problem: sentence!("Fencing is unsafe: {cause}.", cause).into(),
        advice: advice.into(),
    };
    unsafe_fencing::find(conf, machines).into_iter().map(of_fault).chain(short_token(conf)).collect()
}

fn short_token(conf: &Conf) -> Option<Hazard> {
    let safe_ms = fence_token::overdue_ms(conf).filter(|_| conf.nodes.len() > 1)?;
    let token_ms = conf.totem.usual_token_ms();
    let command = format!("ccs --expset totem token={safe_ms}");
    Some(Hazard {
        code: CheckCode::ShortToken.row().name.to_owned(),
        node: conf.nodes.iter().find(|node| !node.methods.is_empty())?.name.clone(),
        object: Some(String::new()),
        problem: sentence!("A node that pauses for {token_ms} ms is fenced.", token_ms).into(),
        advice: sentence!("Raise the token timeout.").with_command(sentence!("Run:"), command).into(),
    })
}
