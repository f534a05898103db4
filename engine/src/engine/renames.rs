//! Translates the service names in messages whose sender had another version of the configuration.

use std::collections::BTreeMap;

use model::conf::changes::renames::{self, Renames};
use model::conf::types::Conf;

use crate::message::{Hello, Message};
use crate::types::Claim;

/// A member may have sent its report before the last switch of the configuration. It cannot be older, because the
/// member confirmed that version afterwards, and its messages arrive in order.
pub(super) fn update_report(renames: &Renames, message: &mut Message) {
    match message {
        Message::Report(report) => renames::follow(renames, &mut report.service),
        Message::Progress { service, .. }
        | Message::Addresses { service, .. }
        | Message::Yielded { service, .. }
        | Message::Copy { service, .. }
        | Message::GuestExpected { service, .. }
        | Message::LingeringEnded { service }
        | Message::Cleared { service, .. } => {
            renames::follow(renames, service);
        }
        _ => {}
    }
}

/// A joining node may have missed any number of versions, so its services are identified by their instance.
pub(super) fn update_hello(conf: &Conf, hello: &mut Hello) {
    let known = hello.claims.keys().map(|name| (name, hello.instances.get(name).unwrap_or(name)));
    let renames = renames::towards(conf, known);
    let mut claims = BTreeMap::new();
    for (mut name, claim) in std::mem::take(&mut hello.claims) {
        renames::follow(&renames, &mut name);
        // Two trees under one name cannot be taken over.
        claims.entry(name).and_modify(|known| *known = Claim::Part).or_insert(claim);
    }
    hello.claims = claims;
    if let Some(intents) = &mut hello.intents {
        let by_instance = std::mem::take(&mut intents.services).into_iter();
        let named =
            by_instance.filter_map(|(key, intent)| Some((conf.service_by_instance(&key)?.name.clone(), intent)));
        intents.services = named.collect();
    }
}
