//! Fencing in the active configuration that a new version would not get: a token timeout that costs healthy nodes their
//! power, and methods that can leave a node running.

use model::conf::cluster::fence_token;
use model::conf::types::Conf;
use model::sentence;
use model::status::{CheckCode, Hazard};

/// What rgmanager adds to the status.
pub fn fence_hazards(conf: &Conf) -> Vec<Hazard> {
    Vec::from_iter(short_token(conf))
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
