//! The settings and access rules that a repository keeps for a restore on fresh nodes.

use model::conf::edit::ResourceSpec;
use model::conf::secrets::masking::is_secret_setting;
use model::conf::secrets::sealed;
use model::conf::services::database_access;
use model::conf::services::databases::{Database, SETTING};
use model::sentence;
use model::sentence::Sentence;

use super::Configuration;
use crate::setup::review::{Finding, Loss, loss};

impl Configuration {
    pub fn of(database: &Database) -> Self {
        let is_plain = |(name, value): &(String, String)| {
            let is_secret = is_secret_setting(name, value) || sealed::referred(value).is_some();
            !is_secret || (name == "password_encryption" && ["md5", "scram-sha-256"].contains(&value.as_str()))
        };
        let (settings, omitted) = database.settings.clone().into_iter().partition(is_plain);
        let access = database.access.clone();
        let clients = database.clients.clone();
        Self { settings, omitted: omitted.into_keys().collect(), access, clients }
    }

    /// What the database lacks. Its own values stay.
    pub fn missing_in(mut self, database: &Database) -> Self {
        let is_missing = |name: &String| !database.settings.keys().any(|own| own.eq_ignore_ascii_case(name));
        self.settings.retain(|name, _| is_missing(name));
        self.omitted.retain(is_missing);
        self.access.retain(|rule| !database.access.contains(rule));
        self.clients.retain(|network| !database.clients.contains(network));
        self
    }

    pub(super) fn elements(&self) -> impl Iterator<Item = ResourceSpec> {
        let element = |kind: &str, attributes: &[(&str, &String)]| ResourceSpec {
            kind: kind.to_owned(),
            reference: None,
            attributes: attributes.iter().map(|(name, value)| ((*name).to_owned(), (*value).clone())).collect(),
            actions: Vec::new(),
            children: Vec::new(),
        };
        let settings =
            self.settings.iter().map(move |(name, value)| element(SETTING, &[("name", name), ("value", value)]));
        settings.chain(self.access.iter().map(move |rule| element(database_access::ELEMENT, &[("rule", rule)])))
    }

    pub(super) fn changes(&self) -> impl Iterator<Item = Sentence> {
        let settings =
            self.settings.iter().map(|(name, value)| sentence!("Restore the setting {name}={value}", name, value));
        settings.chain(self.access.iter().map(|rule| sentence!("Restore the access rule {rule}", rule)))
    }

    /// What a restore does not bring back. Fresh nodes may be in another network.
    pub(super) fn findings(&self) -> impl Iterator<Item = Finding> {
        let names = self.omitted.join(", ");
        let networks = self.clients.join(", ");
        let texts = [
            (!names.is_empty()).then(|| {
                sentence!(
                    "These settings may contain a password, so they are not stored in the backup repository: {names}",
                    names
                )
            }),
            (!networks.is_empty()).then(|| {
                sentence!(
                    "The backed-up database allowed clients from a different set of networks: {networks}",
                    networks
                )
            }),
        ];
        texts.into_iter().flatten().map(lost_settings)
    }
}

pub(super) fn lost_settings(text: Sentence) -> Finding {
    loss(Loss::OldSettings, text, sentence!("If you need these settings, configure them before you start the restore."))
}
