//! The names and numbers of users and groups. An account without a name is known by its number.

use std::collections::BTreeMap;
use std::process::Stdio;

use machine::process::inheriting;
use model::sentence;

use super::{Result, cannot_read};

pub(super) const USERS: &str = "passwd";
pub(super) const GROUPS: &str = "group";
/// The exit code of getent(1) for an unknown key.
const UNKNOWN: i32 = 2;

/// Remembers its answers, so it serves one scan or one change.
#[derive(Default)]
pub struct Accounts(BTreeMap<(&'static str, String), Option<(String, u32)>>);

fn find_in(table: &[u8], key: &str) -> Option<(String, u32)> {
    String::from_utf8_lossy(table).lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        let number = fields.nth(1)?;
        (name == key || number == key).then_some((name.to_owned(), number.parse().ok()?))
    })
}

fn look_up(table: &str, key: &str) -> Result<Option<(String, u32)>> {
    if let Some(local) = find_in(&std::fs::read(format!("/etc/{table}")).unwrap_or_default(), key) {
        return Ok(Some(local));
    }
    match inheriting::blocking_output("timeout", &["5", "getent", "--", table, key], Stdio::piped()) {
        Ok(ended) if matches!(ended.status.code(), Some(0 | UNKNOWN)) => Ok(find_in(&ended.stdout, key)),
        Ok(ended) => Err(cannot_read(table, ended.status)),
        Err(error) => Err(cannot_read(table, error)),
    }
}

impl Accounts {
    fn find(&mut self, table: &'static str, key: &str) -> Result<Option<(String, u32)>> {
        let place = (table, key.to_owned());
        if !self.0.contains_key(&place) {
            self.0.insert(place.clone(), look_up(table, key)?);
        }
        Ok(self.0[&place].clone())
    }

    pub fn name(&mut self, table: &'static str, number: u32) -> Result<String> {
        Ok(self.find(table, &number.to_string())?.map_or_else(|| number.to_string(), |(name, _)| name))
    }

    /// A number that has no name on the other node must not give the file to an account of this one.
    pub fn number(&mut self, table: &'static str, name: &str) -> Result<u32> {
        let number = match self.find(table, name)? {
            Some((known, number)) => (known == name).then_some(number),
            None => name.parse().ok().filter(|number| *number != u32::MAX),
        };
        number.ok_or_else(|| sentence!("the user or group {name} does not exist", name))
    }
}
