//! Watches the processes of a service on all native hosts, also while a step runs.

use std::fs;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::Scope;
use std::time::Duration;

use super::clients::Service;
use crate::Lab;

const LOOK_EVERY: Duration = Duration::from_millis(250);

/// Watches until it is dropped.
pub(super) struct ServerWatch {
    pub service: Service,
    overlaps: Receiver<String>,
    _stop: Sender<()>,
}

impl ServerWatch {
    /// `None`: every node has a server of this service, or its hosts are emulated.
    pub(super) fn start<'a>(scope: &'a Scope<'a, '_>, lab: &'a Lab, service: Service) -> Option<Self> {
        let command = service.command_line()?;
        let ((_stop, stopped), (found, overlaps)) = (mpsc::channel(), mpsc::channel());
        scope.spawn(move || {
            while stopped.recv_timeout(LOOK_EVERY) == Err(RecvTimeoutError::Timeout) {
                let has = |host: &usize| lab.init(*host).is_some_and(|init| runs(init, command));
                let hosts = Vec::from_iter((1..=lab.hosts()).filter(has));
                // The second look rules out a move between the queries.
                if hosts.len() > 1 && hosts.iter().all(has) {
                    let _ = found.send(format!("the hosts {hosts:?} had processes of {service} at the same time"));
                }
            }
        });
        Some(Self { service, overlaps, _stop })
    }

    /// The last overlap since the previous call.
    pub(super) fn take_overlap(&self) -> Option<String> {
        self.overlaps.try_iter().last()
    }
}

fn runs(init: u32, command: &str) -> bool {
    let mut processes = fs::read_dir(format!("/proc/{init}/root/proc")).into_iter().flatten().flatten();
    processes.any(|process| fs::read(process.path().join("cmdline")).is_ok_and(|it| it.starts_with(command.as_bytes())))
}
