//! What the start of a web server opens, and its own test does not: addresses, folders, logs and keys. `beyond_test.sh`
//! lists them from settings that the server has accepted.

use std::io::ErrorKind;
use std::net::{IpAddr, UdpSocket};
use std::path::Path;

use machine::systemd::Launch;
use model::sentence;
use model::status::CheckCode;

use super::unit::is_denied;
use super::{Step, fails};

const SERVERS: [&str; 6] = ["apache2", "apache2ctl", "apachectl", "haproxy", "httpd", "nginx"];

/// The words before the test of this program, for systemd.
pub(super) fn wrapper(program: &str) -> Vec<String> {
    let words = ["bash", "-c", include_str!("beyond_test.sh"), "bash"];
    words.iter().filter(|_| SERVERS.contains(&program)).map(|word| word.replace('$', "$$")).collect()
}

/// The numeric address of a listener. HAProxy writes IPv6 without brackets, but always with a port.
pub(super) fn address(listener: &str) -> Option<IpAddr> {
    let split = match listener.strip_prefix('[') {
        Some(rest) => rest.split_once(']'),
        None => listener.rsplit_once(':'),
    };
    split.map_or(listener, |(host, _)| host).parse().ok()
}

impl Step<'_> {
    /// `listed`: the output of the wrapper.
    pub(super) async fn beyond_test(&mut self, program: &str, launch: &Launch, listed: &str) {
        let is_cut_short = listed.contains("opens: unread output");
        for fact in Vec::from_iter(listed.lines().filter_map(|line| line.strip_prefix("opens: ")?.split_once(' '))) {
            match fact {
                ("address", listener) => self.listener(program, listener),
                ("folder", path) => self.folder(launch, path).await,
                ("output", path) if is_cut_short => Box::pin(self.written_file(program, launch, path)).await,
                ("wrong-key", path) => {
                    self.find(
                        CheckCode::Configuration,
                        sentence!("the key {path} does not match its certificate", path),
                    );
                }
                ("unread", "keys") => self.skip(
                    CheckCode::Requirement,
                    sentence!("some keys of {program}, because only its start loads them", program),
                ),
                ("unread", _) => self.skip(
                    CheckCode::Requirement,
                    sentence!("the caches and temporary folders of {program}, because its test may not write", program),
                ),
                _ => {}
            }
        }
        self.skip(
            CheckCode::Port,
            sentence!("whether {program} can open its ports, because its test opens none", program),
        );
    }

    fn listener(&mut self, program: &str, listener: &str) {
        let is_owner = self.trial.is_owner();
        let is_due = |address: &IpAddr| is_owner || !(self.is_preceded || self.trial.is_of_a_service(*address));
        if let Some(address) = address(listener).filter(is_due)
            && let Err(error) = UdpSocket::bind((address, 0))
            && error.kind() == ErrorKind::AddrNotAvailable
        {
            let cause = format!("listen {address}: {error}");
            let code = if is_owner { CheckCode::Configuration } else { CheckCode::Requirement };
            self.find(code, sentence!("{program} rejects its configuration: {cause}", program, cause));
        }
    }

    async fn folder(&mut self, launch: &Launch, path: &str) {
        // systemd creates the folders of a mount point.
        if path.starts_with('/') && launch.binds.iter().all(|bind| !Path::new(&bind.target).starts_with(path)) {
            self.file(path, CheckCode::Requirement).await;
        }
    }

    async fn written_file(&mut self, unit: &str, launch: &Launch, file: &str) {
        let Some((folder, _)) = file.rsplit_once('/').filter(|_| file.starts_with('/')) else { return };
        self.folder(launch, folder).await;
        let path = if fails("test", &["-e", file]).await { folder } else { file };
        if !self.may_be_provided(path).await
            && let Some(user) = self.user(launch).await
            && is_denied(&user, "-w", path).await
        {
            self.find(CheckCode::Condition, sentence!("the user of {unit} cannot write to {path}", unit, path));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_read_as_each_server_writes_it() {
        let read = ["10.0.0.1", "10.0.0.1:80-90", "[fd::1]", "[fd::1]:80", "fd::1:80", "80", "*:80", "unix:/a"];
        let read = read.map(|listener| address(listener).map(|address| address.to_string()).unwrap_or_default());
        assert_eq!(read, ["10.0.0.1", "10.0.0.1", "fd::1", "fd::1", "fd::1", "", "", ""]);
    }
}
