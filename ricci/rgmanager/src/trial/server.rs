//! Which units a trial examines for a unit or script of cluster.conf.

use std::path::Path;

use super::Step;
use crate::systemd::{Bus, Server, redirects, unit_of_script};

impl Step<'_> {
    async fn read_server(&self, name: &str) -> Option<Server> {
        Box::pin(Server::read(&mut Bus::at(&self.trial.places.systemd), name)).await.ok()
    }

    /// The unit under its real name, and the services for which it stands.
    pub(super) async fn server(&mut self, name: &str) {
        let units = self.read_server(name).await.map_or_else(|| vec![name.to_owned()], |server| server.started_units());
        let (was_preceded, mut is_preceded) = (self.is_preceded, false);
        for unit in units {
            // A group provides nothing for its own parts.
            self.is_preceded = was_preceded;
            Box::pin(self.unit(&unit)).await;
            is_preceded |= self.is_preceded;
        }
        self.is_preceded = is_preceded;
    }

    /// Tries the native unit to which a script passes its arguments. Returns whether there is one.
    pub(super) async fn native_unit(&mut self, script: &str) -> bool {
        let Some(name) = unit_of_script(script).filter(|_| redirects(Path::new(script))) else { return false };
        let is_native =
            self.read_server(&name).await.is_some_and(|it| !it.main().is_missing() && it.main().script().is_none());
        if is_native {
            self.server(&name).await;
        }
        is_native
    }
}
