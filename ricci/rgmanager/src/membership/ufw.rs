//! Keeps established connections alive while ufw reloads. ufw empties its chains with dozens of calls of iptables, and
//! changes the policy from DROP to ACCEPT only afterwards. On a busy node, that drops all incoming packets for seconds.
//!
//! A rule at the end of the built-in chain survives that. It opens nothing: ufw's own first rules accept the same packets.

use std::time::{Duration, Instant};

use machine::process::stdout_if_success;
use machine::ticks;

/// ufw rewrites it whenever it is enabled or reloaded.
const SETTINGS: &str = "/etc/ufw/ufw.conf";
const LOOK_EVERY: Duration = Duration::from_secs(3);
/// Another program may flush the chain.
const CHECK_EVERY: Duration = Duration::from_mins(2);
const IPTABLES_LIMIT: Duration = Duration::from_secs(20);

const ESTABLISHED: &str = "-m conntrack --ctstate ESTABLISHED";
/// Unlike ARP, neighbor discovery passes the firewall.
const RULES: [(&str, &str); 4] = [
    ("iptables", ESTABLISHED),
    ("ip6tables", ESTABLISHED),
    ("ip6tables", "-p icmpv6 --icmpv6-type neighbor-solicitation -m hl --hl-eq 255"),
    ("ip6tables", "-p icmpv6 --icmpv6-type neighbor-advertisement -m hl --hl-eq 255"),
];

/// Runs until the driver ends.
pub(crate) async fn run() {
    let mut checked: Option<(_, Instant)> = None;
    loop {
        let modified = tokio::fs::metadata(SETTINGS).await.and_then(|file| file.modified()).ok();
        if modified.is_some() && checked.is_none_or(|(known, at)| known != modified || at.elapsed() > CHECK_EVERY) {
            let settings = tokio::fs::read_to_string(SETTINGS).await.unwrap_or_default();
            let is_enabled = settings.lines().any(|line| line.trim().eq_ignore_ascii_case("ENABLED=yes"));
            // ufw writes the file before it loads its rules.
            if !is_enabled || Box::pin(add_rules()).await {
                checked = Some((modified, Instant::now()));
            }
        }
        ticks::sleep(LOOK_EVERY).await;
    }
}

/// Returns whether ufw has loaded its rules.
async fn add_rules() -> bool {
    let mut is_loaded = false;
    for (program, matches) in RULES {
        let succeeds = async |line: String| {
            stdout_if_success(program, &Vec::from_iter(line.split(' ')), IPTABLES_LIMIT).await.is_some()
        };
        // With IPV6=no, ufw has no chains for IPv6 and drops all of it.
        let chain = if program == "iptables" { "ufw-before-input" } else { "ufw6-before-input" };
        if !succeeds(format!("-w -C INPUT -j {chain}")).await {
            continue;
        }
        is_loaded = true;
        let rule = format!("INPUT {matches} -m comment --comment rgmanager -j ACCEPT");
        if !succeeds(format!("-w -C {rule}")).await && !succeeds(format!("-w -A {rule}")).await {
            tracing::warn!("cannot keep connections alive during a reload of ufw: {program} -A {rule} failed");
        }
    }
    is_loaded
}
