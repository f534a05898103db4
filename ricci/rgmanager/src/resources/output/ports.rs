//! Names the program that holds a port on which a resource failed to listen. Called by `agents` after a failed start.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use machine::process::{self, Program, essentials};
use tokio_util::sync::CancellationToken;

/// The recovery of the service waits meanwhile.
const WAIT: Duration = Duration::from_secs(2);

const IN_USE_BY: &str = " is in use by ";

/// A port, with its address unless that is a wildcard.
pub(crate) type Socket = (Option<IpAddr>, u16);

/// `port 80 is in use by apache2`, if the output reports a port in use and a program listens there.
pub(crate) async fn finding(output: &str) -> Option<String> {
    let wanted = wanted(output)?;
    let filter = format!("sport = :{}", wanted.1);
    let arguments = ["--no-header", "--listening", "--numeric", "--processes", "--tcp", "--udp", &filter];
    let program = Program::new("ss", &arguments, essentials(), WAIT);
    holders(&process::run(program, CancellationToken::new()).await.output, wanted)
}

/// Whether `finding` wrote this line.
pub(super) fn is_finding(line: &str) -> bool {
    line.starts_with("port ") && line.contains(IN_USE_BY)
}

/// Parses text as the output of a server and of `ss`. Only for tests with malformed input.
pub(crate) fn read_output(text: &str) {
    drop(holders(text, wanted(text).unwrap_or((None, 80))));
}

/// The socket that a server could not bind. PostgreSQL and MariaDB name the port in the next line.
fn wanted(output: &str) -> Option<Socket> {
    let from_error = output.lines().skip_while(|line| !line.to_lowercase().contains("address already in use"));
    from_error.take(2).find_map(|line| {
        let words: Vec<&str> = line.split_whitespace().map(|word| word.trim_matches(['"', '\'', ',', '?'])).collect();
        let named = words.windows(2).filter(|pair| pair[0].trim_end_matches(':').eq_ignore_ascii_case("port"));
        let mut named = named.filter_map(|pair| Some((None, pair[1].trim_end_matches([':', '.']).parse().ok()?)));
        words.iter().find_map(|word| socket(word)).or_else(|| named.next())
    })
}

/// `0.0.0.0:80`, `[::]:80`, `*:6379:` or `127.0.0.53%lo:53`, but not a time of day.
pub(crate) fn socket(word: &str) -> Option<Socket> {
    let (host, port) = word.trim_end_matches([':', '.']).rsplit_once(':')?;
    let address = match host.split('%').next()?.trim_matches(['[', ']']) {
        "" | "*" => None,
        host => Some(host.parse::<IpAddr>().ok()?).filter(|address| !address.is_unspecified()),
    };
    Some((address, port.parse().ok()?))
}

/// Reads lines such as `tcp LISTEN 0 511 *:80 *:* users:(("apache2",pid=7,fd=4),("apache2",pid=6,fd=4))`.
pub(crate) fn holders(listed: &str, (address, port): Socket) -> Option<String> {
    let collides = |line: &&str| {
        let local = line.split_whitespace().nth(4).and_then(socket);
        local.is_some_and(|(held, held_port)| held_port == port && held.zip(address).is_none_or(|(a, b)| a == b))
    };
    let users = listed.lines().filter(collides).flat_map(|line| line.split("(\"").skip(1));
    let names: BTreeSet<&str> = users.filter_map(|user| Some(user.split_once("\",pid=")?.0)).collect();
    (!names.is_empty()).then(|| format!("port {port}{IN_USE_BY}{}", Vec::from_iter(names).join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_is_read_from_the_errors_of_common_servers() {
        for (output, port) in [
            ("nginx: [emerg] bind() to 0.0.0.0:80 failed (98: Address already in use)", Some(80)),
            ("(98)Address already in use: AH00072: make_sock: could not bind to address [::]:443", Some(443)),
            (
                "1:M 12:00:22 # Could not create server TCP listening socket *:6379: bind: Address already in use",
                Some(6379),
            ),
            (
                "12:00:22 LOG:  could not bind IPv4 address \"0.0.0.0\": Address already in use\n\
                 12:00:22 HINT:  Is another postmaster already running on port 5432? If not, wait",
                Some(5432),
            ),
            (
                "Bind on TCP/IP port. Got error: 98: Address already in use\nanother server running on port: 3306 ?",
                Some(3306),
            ),
            ("12:00:22 OSError: [Errno 98] Address already in use", None),
            ("cannot connect to 10.0.0.1:80", None),
        ] {
            assert_eq!(wanted(output).map(|(_, port)| port), port, "{output}");
        }
    }

    #[test]
    fn only_programs_on_the_same_address_are_named() {
        let listed = "tcp LISTEN 0 511 10.0.0.1:80 0.0.0.0:* users:((\"apache2\",pid=7,fd=4),(\"apache2\",pid=6,fd=4))\n\
                      tcp LISTEN 0 511 10.0.0.2:80 0.0.0.0:* users:((\"haproxy\",pid=9,fd=3))";
        let on = |address: &str| holders(listed, (address.parse().ok(), 80));
        assert_eq!(on("10.0.0.1").as_deref(), Some("port 80 is in use by apache2"));
        assert_eq!(on("*").as_deref(), Some("port 80 is in use by apache2, haproxy"));
        assert_eq!(on("10.0.0.3"), None);
    }
}
