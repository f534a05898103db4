//! Which units a trial examines for a unit or script of cluster.conf.

use std::path::Path;

use machine::systemd::{Bus, BusError, Command, Launch, Server, redirects, unit_of_script};
use model::sentence;
use model::status::CheckCode;

use super::Step;

impl Step<'_> {
    /// The unit under its real name, and the services for which it stands.
    pub(super) async fn server(&mut self, name: &str) {
        if let Err(error) = Box::pin(self.units(name)).await {
            self.skip(CheckCode::Whole, sentence!("{name}, because {why}", name, why = error.to_string()));
        }
    }

    async fn units(&mut self, name: &str) -> Result<(), BusError> {
        let bus = &mut Bus::at(&self.trial.places.systemd);
        let server = Box::pin(Server::read(bus, name)).await?;
        let started = server.started_units();
        let was_preceded = self.is_preceded;
        let mut is_preceded = false;
        for unit in server.units() {
            if started.contains(&unit.id) {
                // A group provides nothing for its own parts.
                self.is_preceded = was_preceded;
                Box::pin(self.unit(bus, unit)).await?;
                is_preceded |= self.is_preceded;
            }
        }
        self.is_preceded = is_preceded;
        Ok(())
    }

    /// A script, and the native unit to which it passes its arguments.
    pub(super) async fn script(&mut self, path: &str) {
        Box::pin(self.program(path, &Launch::default())).await;
        if let Some(name) = unit_of_script(path).filter(|_| redirects(Path::new(path))) {
            match Box::pin(Server::read(&mut Bus::at(&self.trial.places.systemd), &name)).await {
                Ok(server) if server.main().is_missing() || server.main().script().is_some() => {}
                Err(BusError::NoSystemd) => {}
                _ => return self.server(&name).await,
            }
        }
        let start = Command { program: path.to_owned(), arguments: Vec::new(), may_fail: false };
        match path.contains("/init.d/") {
            true => Box::pin(self.own_test(path, &Launch::default(), &start)).await,
            false => self.skip_own_test(path),
        }
        Box::pin(self.inputs(path, None, &[path])).await;
    }
}
