//! Which clients are between two requests, according to `CLIENT LIST`.

use crate::databases::switchover::{ClientSession, DrainStage};

/// What drivers send to set up or test a connection. The client's own command follows at once.
const PRELUDE: [&str; 6] = ["NULL", "ping", "auth", "hello", "select", "client"];

/// A client over TCP.
pub(super) struct Client<'a> {
    pub(super) id: &'a str,
    pub(super) session: ClientSession,
    /// It is in a `MULTI`, or has a command or an answer in transit.
    is_working: bool,
    is_starting: bool,
    /// The server counts whole seconds, so this is certain only from 2 on.
    idle_s: u64,
    age_s: u64,
}

impl<'a> Client<'a> {
    pub(super) fn read(line: &'a str) -> Option<Self> {
        let field = |name: &str| line.split(' ').find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
        let port = field("addr")?.rsplit(':').next()?.parse().ok().filter(|port| *port > 0)?;
        let flags = field("flags")?;
        Some(Self {
            id: field("id")?,
            // Replicas, monitors, subscribers and blocked commands.
            session: ClientSession { port, is_stream: flags.contains(['S', 'O', 'P', 'b']) },
            is_working: flags.contains('x') || ["qbuf", "obl", "oll"].iter().any(|name| field(name) != Some("0")),
            is_starting: PRELUDE.contains(&field("cmd")?.split('|').next()?),
            idle_s: field("idle")?.parse().ok()?,
            age_s: field("age")?.parse().ok()?,
        })
    }

    pub(super) fn may_end(&self, stage: DrainStage) -> bool {
        let is_done = match stage {
            DrainStage::Quiet => !self.is_starting && self.age_s > 1,
            DrainStage::Busy => !self.is_starting || self.age_s > 0,
        };
        !self.session.is_stream && !self.is_working && (is_done || self.idle_s > 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_ends_only_between_its_requests() {
        for (rest, expected) in [
            ("age=9 idle=0 flags=N qbuf=0 cmd=get", [true, true]),
            ("age=0 idle=0 flags=N qbuf=0 cmd=get", [false, true]),
            ("age=0 idle=0 flags=N qbuf=0 cmd=client|setinfo", [false, false]),
            ("age=9 idle=0 flags=N qbuf=0 cmd=ping", [false, true]),
            ("age=9 idle=5 flags=x qbuf=0 cmd=set", [false, false]),
            ("age=9 idle=0 flags=N qbuf=26 cmd=set", [false, false]),
            ("age=9 idle=5 flags=S qbuf=0 cmd=replconf", [false, false]),
        ] {
            let line = format!("id=7 addr=10.0.0.9:40000 laddr=10.0.0.80:6379 fd=8 name= {rest} obl=0 oll=0");
            let client = Client::read(&line).unwrap();
            assert_eq!([DrainStage::Quiet, DrainStage::Busy].map(|stage| client.may_end(stage)), expected, "{rest}");
        }
        assert!(Client::read("id=3 addr=/run/redis.sock:0 flags=U cmd=info idle=0 age=1").is_none());
    }
}
