//! The token timeout of a cluster without fencing, which follows `advert_int`.

use model::conf::Edit;
use model::conf::cluster::without_fencing::set_token;
use model::conf::services::without_fencing::SHORT_TOKEN_MS;
use model::conf::types::Conf;

use super::syntax::Statement;

const INTERVAL_DEFAULT_MS: u64 = 1000;

/// The time between the advertisements of each instance in a file.
pub(super) fn intervals_ms(file: &[Statement]) -> impl Iterator<Item = u64> {
    let instances = file.iter().filter(|statement| statement.word(0) == "vrrp_instance");
    instances.map(|instance| instance.value(&["advert_int"]).and_then(parse_ms).unwrap_or(INTERVAL_DEFAULT_MS))
}

/// Seconds up to VRRP's limit, with a fraction.
fn parse_ms(text: &str) -> Option<u64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let seconds: u8 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
    let thousandths: u64 = format!("{fraction:0<3.3}").parse().ok()?;
    Some(u64::from(seconds) * 1000 + thousandths).filter(|ms| *ms > 0)
}

/// keepalived takes over more than two intervals after a failure. corosync notices it after 1.7, which leaves time for
/// the probes and the start. Only a pair without a witness has the short consensus timeout.
pub(super) fn token(conf: &Conf, interval_ms: u64) -> Edit {
    let is_pair = conf.nodes.len() == 2 && conf.qdevice.is_none();
    let token_ms = if is_pair { interval_ms * 3 / 2 } else { interval_ms * 4 / 5 };
    set_token(token_ms.max(SHORT_TOKEN_MS))
}
