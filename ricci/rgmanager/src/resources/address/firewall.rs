//! Holds back new TCP connections to an address that is about to leave the node. Without `nft`, they are let through.

use std::net::IpAddr;
use std::time::Duration;

use machine::process::{self, Program, Termination, essentials};
use tokio_util::sync::CancellationToken;

const NFT: &str = "/usr/sbin/nft";
/// `nft` takes a few milliseconds.
const NFT_TIMEOUT: Duration = Duration::from_millis(500);
/// The kernel lets connections through again after this time, even if this daemon has been killed.
const HOLD: &str = "3s";

/// Rules that drop connection requests to an address.
pub(crate) struct Hold {
    table: String,
}

impl Hold {
    pub(super) async fn begin(address: IpAddr) -> Self {
        let (family, kind) = if address.is_ipv4() { ("ip", "ipv4_addr") } else { ("ip6", "ipv6_addr") };
        let table = format!("{family} rgmanager_{}", address.to_string().replace(['.', ':'], "_"));
        apply(format!(
            "add table {table}\ndelete table {table}\ntable {table} {{\n\
             set moving {{ type {kind}; flags timeout; }}\n\
             chain input {{\ntype filter hook input priority -300;\n\
             {family} daddr @moving tcp flags & (syn | ack) == syn drop\n}}\n}}\n\
             add element {table} moving {{ {address} timeout {HOLD} }}\n"
        ))
        .await;
        Self { table }
    }

    pub(crate) async fn end(self) {
        apply(format!("delete table {}\n", self.table)).await;
    }
}

async fn apply(rules: String) {
    let program = Program {
        path: NFT.into(),
        arguments: vec!["-f".into(), "-".into()],
        environment: essentials(),
        stdin: Some(rules.into_bytes()),
        timeout: Some(NFT_TIMEOUT),
    };
    let ended = process::run(program, CancellationToken::new()).await;
    if !matches!(ended.how, Termination::Exited(0)) {
        tracing::debug!("nft: {:?} {}", ended.how, ended.output);
    }
}
