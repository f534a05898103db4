//! Connects the copies of replicated databases on this node (`runner::databases`) to the group.

use model::ids::Time;

use crate::engine::membership::progress::DaemonPhase;
use crate::engine::{Engine, EngineOutput};
use crate::message::Message;
use crate::runner::assignment::LocalQuorum;
use crate::runner::databases::{DatabaseReport, NodeContext};

impl Engine {
    pub(crate) fn follow_databases(&mut self, now: Time, out: &mut EngineOutput) {
        let quorum = self.quorum_here();
        let conf = self.joined.as_ref().map(|joined| &joined.conf).or(self.disk_conf.as_ref());
        let Some(conf) = conf.filter(|_| matches!(self.stage, DaemonPhase::InGroup | DaemonPhase::Cut)) else { return };
        let state = self.joined.as_ref().map(|joined| &joined.state);
        let is_newest = |version| self.disk.as_ref().is_none_or(|disk| disk.version <= version);
        let here = NodeContext {
            now,
            me: self.me,
            conf,
            state,
            must_stop: self.stage == DaemonPhase::Cut || quorum == LocalQuorum::No,
            is_leaving: self.departure.is_leaving(),
            is_conf_final: quorum == LocalQuorum::Yes && state.is_some_and(|state| is_newest(state.conf.version)),
        };
        for DatabaseReport { database, message: news, is_known } in self.databases.follow(here, &mut out.actions) {
            let message = Message::Database { at: now, incarnation: self.incarnation, database, news: Box::new(news) };
            self.offer_report(now, message, is_known, out);
        }
    }
}
