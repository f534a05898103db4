//! Whether the machines of other nodes are up, whatever runs on them.

use std::io::ErrorKind;
use std::net::{IpAddr, TcpStream};
use std::time::Duration;

use machine::atomic_files::off_loop;
use machine::process::stdout_or_empty;
use management::wire::api::PORT;

/// A machine in the cluster's network answers within this time.
const LIMIT: Duration = Duration::from_millis(300);
const IP_LIMIT: Duration = Duration::from_secs(2);

/// The addresses that accept or refuse a connection to ricci's port. Tries all at once, and blocks.
pub fn answering(addresses: &[IpAddr]) -> Vec<IpAddr> {
    let answers = |address: IpAddr| match TcpStream::connect_timeout(&(address, PORT).into(), LIMIT) {
        Ok(_) => true,
        Err(error) => error.kind() == ErrorKind::ConnectionRefused,
    };
    std::thread::scope(|scope| {
        let asked = Vec::from_iter(addresses.iter().map(|&it| scope.spawn(move || answers(it).then_some(it))));
        asked.into_iter().filter_map(|thread| thread.join().ok()?).collect()
    })
}

/// Also finds machines in this node's subnet whose firewall drops the connection: they still answer the ARP request or
/// neighbor solicitation that precedes it.
pub async fn up(addresses: Vec<IpAddr>) -> Vec<IpAddr> {
    // The kernel keeps the entry of a machine for a while after it has lost power.
    for address in &addresses {
        neighbors(&["neighbor", "flush", "to", &address.to_string()]).await;
    }
    let asked = addresses.clone();
    let mut found = off_loop(move || answering(&asked)).await;
    found.extend(neighbors(&["neighbor", "show", "nud", "reachable"]).await);
    addresses.into_iter().filter(|address| found.contains(address)).collect()
}

async fn neighbors(arguments: &[&str]) -> Vec<IpAddr> {
    let table = stdout_or_empty("ip", arguments, IP_LIMIT).await;
    table.lines().filter_map(|line| line.split(' ').next()?.parse().ok()).collect()
}
