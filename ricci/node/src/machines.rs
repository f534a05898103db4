//! Whether the machines of other nodes are up, whatever runs on them.

use std::io::ErrorKind;
use std::net::{IpAddr, TcpStream};
use std::time::Duration;

use management::wire::api::PORT;

/// A machine in the cluster's network answers within this time.
const LIMIT: Duration = Duration::from_millis(300);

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
