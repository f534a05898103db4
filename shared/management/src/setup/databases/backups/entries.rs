//! What an administrator enters for backups and restores, and the changes of cluster.conf that follow.

use std::collections::BTreeMap;

use model::conf::Document;
use model::conf::edit::{AttributeChanges, Edit, ResourceSpec, ServiceSpec};
use model::conf::secrets::sealed;
use model::conf::services::backups::{
    ARCHIVE_SETTINGS, Backup, PASSPHRASE, PREFIX, REPOSITORY, SECRET, Storage, TEST, switch,
};
use model::conf::services::databases::{self, Database, DatabaseKind};
use model::conf::types::{Conf, Service};
use model::ids::{NodeName, ServiceName};
use model::sentence;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Configuration, RepositoryQuery};
use crate::formats::period::{Clock, DAY_US, SECOND_US, age_us};
use crate::formats::point_in_time;
use crate::setup::databases::edits;
use crate::setup::databases::input::{Invalid, bare, invalid};
use crate::wire::servers::plain_name;

/// The backups of a database. An empty value stays as it is, or gets its default. It has no `Debug`, because of
/// `secret`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct BackupEntries {
    /// `/FOLDER`, `ssh://USER@HOST/FOLDER` or `s3://BUCKET/FOLDER`.
    pub repository: String,
    /// `daily 02:00` (default), `weekly sunday 02:00`, `hourly` or `every 6h`, in the time zone of the nodes.
    pub schedule: String,
    /// How far back a restore must be possible. Default: what the repository records, or `14d` for a new one.
    pub keep: String,
    /// `weekly`: a standby tests a restore; the default for new backups. `off` accepts untested backups.
    pub test: String,
    /// `yes` or `no`. A repository stays as it was created. A passphrase implies `yes`.
    pub encrypt: String,
    /// Of an encrypted repository. It is stored only on the nodes; keep a copy elsewhere.
    pub passphrase: String,
    /// S3: the HTTPS server, optionally with a port.
    pub endpoint: String,
    /// S3. Default: `us-east-1`.
    pub region: String,
    /// S3: the ID of the access key.
    pub key_id: String,
    /// S3: the secret key. It is stored only on the nodes.
    pub secret: String,
    /// S3: a file on the nodes with the certificate of a private authority.
    pub ca_file: String,
    /// An existing `archive_command` may be replaced.
    pub replace_archive_command: bool,
}

/// A restore, or a test of one.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RestoreEntries {
    /// `2026-11-21 03:00:15+01:00`, an age such as `10m`, or `latest`. For a test, the default is `latest`.
    pub time: String,
    /// The node that does the work. Default: the primary; for a test, a standby.
    pub node: String,
    /// For fresh nodes: the repository of the lost database. It becomes the repository of this one.
    pub backup: BackupEntries,
    /// Only read that repository, which belongs to another cluster.
    pub clone: bool,
    /// For a test: how long the restored data stays readable on its node, such as `2h`.
    pub stay: String,
}

/// The valid entries of `BackupEntries`, without a secret key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setup {
    pub database: String,
    /// Those of `<database>`.
    pub attributes: BTreeMap<String, String>,
    /// The name under which the entered secret key is to be stored.
    pub new_secret: Option<String>,
    /// The same for the passphrase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_passphrase: Option<String>,
    pub replaces_archiver: bool,
}

/// A service with a database that can have backups.
pub fn find<'a>(conf: &'a Conf, name: &ServiceName) -> Result<(&'a Service, &'a Database), Invalid> {
    let (service, database, _) = edits::find(conf, name)?;
    if database.kind != DatabaseKind::Postgresql {
        return Err(invalid("name", sentence!("the cluster can back up only PostgreSQL databases")));
    }
    Ok((service, database))
}

impl BackupEntries {
    /// The entries of a form for the present backups.
    pub fn of(database: &Database) -> Self {
        let present = database.backup().map(|backup| backup.attributes()).unwrap_or_default();
        let [repository, schedule, keep, test, endpoint, region, key_id, ca_file] =
            ["repository", "schedule", "keep", "test", "endpoint", "region", "key_id", "ca_file"]
                .map(|field| present.get(&format!("{PREFIX}{field}")).cloned().unwrap_or_default());
        let encrypt = if present.contains_key(PASSPHRASE) { "yes" } else { "" }.to_owned();
        Self { repository, schedule, keep, test, encrypt, endpoint, region, key_id, ca_file, ..Self::default() }
    }

    /// The entered secret key, if there is one.
    pub fn secret_key(&self) -> Option<&str> {
        Some(bare(&self.secret)).filter(|secret| !secret.is_empty())
    }

    /// The entered secret key and passphrase, a line for each. A task has only one secret.
    pub fn secrets(&self) -> Option<String> {
        let entered: Vec<&str> = self.secret_key().into_iter().chain(self.entered_passphrase()).collect();
        (!entered.is_empty()).then(|| entered.join("\n"))
    }

    fn entered_passphrase(&self) -> Option<&str> {
        Some(bare(&self.passphrase)).filter(|passphrase| !passphrase.is_empty())
    }

    /// Whether the repository is to be encrypted.
    fn encrypts(&self, database: &Database) -> Result<bool, Invalid> {
        let entered = self.entered_passphrase();
        let wish = bare(&self.encrypt);
        let has_passphrase = entered.map_or(database.attribute(PASSPHRASE).is_some(), sealed::is_value);
        match if wish.is_empty() { Some(has_passphrase || entered.is_some()) } else { switch(wish) } {
            Some(true) if has_passphrase => Ok(true),
            Some(true) => Err(invalid("passphrase", sentence!("enter the passphrase, on one line"))),
            Some(false) if entered.is_none() => Ok(false),
            _ => Err(invalid("encrypt", sentence!("enter yes if you provide a passphrase, or no if you do not"))),
        }
    }

    /// Validates the entries. `unique` becomes a part of the name of a new secret.
    pub fn parse(&self, database: &Database, unique: u32) -> Result<Setup, Invalid> {
        let for_bucket = [
            ("endpoint", &self.endpoint),
            ("region", &self.region),
            ("key_id", &self.key_id),
            ("secret", &self.secret),
            ("ca_file", &self.ca_file),
        ];
        let general = [
            ("repository", &self.repository),
            ("schedule", &self.schedule),
            ("keep", &self.keep),
            ("test", &self.test),
        ];
        let given = general.iter().chain(&for_bucket).filter(|(_, text)| !bare(text).is_empty());
        let mut attributes = database.attributes.clone();
        if database.backup().is_none() {
            attributes.insert(TEST.to_owned(), "weekly".to_owned());
        }
        if !self.encrypts(database)? {
            attributes.remove(PASSPHRASE);
        }
        attributes.extend(given.map(|(field, text)| (format!("{PREFIX}{field}"), bare(text).to_owned())));
        let backup = Backup::read(&attributes).map_err(|fault| invalid(fault.field, fault.hint))?;
        let backup = backup.ok_or_else(|| {
            invalid(
                "repository",
                sentence!(
                    "backups of {name} are not set up yet; enter a repository to store them in",
                    name = database.name
                ),
            )
        })?;
        let unused = for_bucket.iter().find(|(_, text)| !bare(text).is_empty());
        if let Some((field, _)) = unused.filter(|_| !matches!(backup.repository.storage, Storage::S3(_))) {
            return Err(invalid(field, sentence!("this field applies only to an S3 repository; leave it empty")));
        }
        let mut attributes = backup.attributes();
        let new_secret = self.secret_key().map(|_| format!("{}.backup.{unique:08x}", plain_name(&database.name)));
        attributes.extend(new_secret.iter().map(|name| (SECRET.to_owned(), sealed::reference(name))));
        let new_passphrase =
            self.entered_passphrase().map(|_| format!("{}.cipher.{unique:08x}", plain_name(&database.name)));
        attributes.extend(new_passphrase.iter().map(|name| (PASSPHRASE.to_owned(), sealed::reference(name))));
        let replaces_archiver = self.replace_archive_command;
        Ok(Setup { database: database.name.clone(), attributes, new_secret, new_passphrase, replaces_archiver })
    }
}

impl RestoreEntries {
    /// The time in microseconds since 1970; `None` for the end of the archive.
    pub fn target_us(&self, clock: Clock, is_test: bool) -> Result<Option<u64>, Invalid> {
        match bare(&self.time) {
            "" if is_test => Ok(None),
            "" => Err(invalid("time", sentence!("{parameter} is required", parameter = "time"))),
            text if text.eq_ignore_ascii_case("latest") => Ok(None),
            text => point_in_time::read(text, clock).map(Some).map_err(|hint| invalid("time", hint)),
        }
    }

    /// How long a test stays open.
    pub fn stay_s(&self, is_test: bool) -> Result<Option<u64>, Invalid> {
        let text = bare(&self.stay).to_ascii_lowercase();
        match age_us(&text).filter(|us| (60 * SECOND_US..=7 * DAY_US).contains(us)) {
            _ if text.is_empty() => Ok(None),
            _ if !is_test => Err(invalid("stay", sentence!("this option applies only to a test restore"))),
            Some(us) => Ok(Some(us / SECOND_US)),
            None => Err(invalid("stay", sentence!("enter a duration from 1m to 7d, such as 2h"))),
        }
    }

    /// The chosen node, if there is one.
    pub fn node(&self, conf: &Conf, service: &Service) -> Result<Option<NodeName>, Invalid> {
        if bare(&self.node).is_empty() {
            return Ok(None);
        }
        let node = edits::one_node(conf, &self.node)?;
        let name = service.name.bare();
        match conf.copy_nodes(service).any(|one| one.name == node) {
            true => Ok(Some(node)),
            false => Err(invalid("node", sentence!("the database {name} has no instance on {node}", node, name))),
        }
    }
}

impl Setup {
    /// The attribute and the name of each line of `BackupEntries::secrets`.
    pub fn new_secrets(&self) -> Vec<(&'static str, &String)> {
        let all = [(SECRET, &self.new_secret), (PASSPHRASE, &self.new_passphrase)];
        all.into_iter().filter_map(|(attribute, name)| Some((attribute, name.as_ref()?))).collect()
    }

    /// `secrets`: the entered ones, while the nodes do not have them.
    pub fn query(&self, secrets: Option<String>) -> RepositoryQuery {
        let mut attributes = self.attributes.clone();
        let secrets = secrets.unwrap_or_default();
        let entered = self.new_secrets().into_iter().zip(secrets.lines());
        attributes.extend(entered.map(|((attribute, _), value)| (attribute.to_owned(), value.to_owned())));
        RepositoryQuery { database: self.database.clone(), attributes, only_reads: false }
    }

    fn apply(&self, own: &mut ResourceSpec) {
        own.attributes.retain(|name, _| !name.starts_with(PREFIX) || self.attributes.contains_key(name));
        own.attributes.extend(self.attributes.clone());
        let is_taken = |name: &String| ARCHIVE_SETTINGS.iter().any(|taken| name.eq_ignore_ascii_case(taken));
        own.children.retain(|setting| !setting.attributes.get("name").is_some_and(is_taken));
    }

    pub fn repository(&self) -> &str {
        self.attributes.get(REPOSITORY).map_or("", String::as_str)
    }

    /// Whether the database has this repository already.
    pub fn is_repository_of(&self, database: &Database) -> bool {
        database.backup().is_some_and(|backup| {
            let present = backup.attributes();
            [REPOSITORY, "backup_endpoint"].iter().all(|name| present.get(*name) == self.attributes.get(*name))
        })
    }
}

/// The edit of a `<database>`; none if `change` leaves it as it is.
fn change(document: &Document, name: &ServiceName, change: impl FnOnce(&mut ResourceSpec)) -> Vec<Edit> {
    let present = ServiceSpec::read(document, name).map(|service| service.resources).unwrap_or_default();
    let mut resources = present.clone();
    resources.iter_mut().find(|child| child.kind == databases::ELEMENT).map(change);
    if resources == present {
        return Vec::new();
    }
    vec![Edit::SetService { name: name.clone(), attributes: AttributeChanges::new(), resources: Some(resources) }]
}

/// The edits that set up backups.
pub fn edit(document: &Document, name: &ServiceName, setup: &Setup) -> Vec<Edit> {
    change(document, name, |own| setup.apply(own))
}

/// The edits of a restore, which also set `more` attributes of the database. A clone has no `setup`.
pub fn restore_edit(
    document: &Document,
    name: &ServiceName,
    setup: Option<&Setup>,
    added: &Configuration,
    more: &[(&str, String)],
) -> Vec<Edit> {
    change(document, name, |own| {
        own.children.extend(added.elements());
        own.attributes.extend(more.iter().map(|(name, value)| ((*name).to_owned(), value.clone())));
        if let Some(setup) = setup {
            setup.apply(own);
        }
    })
}

/// The edits that end the backups. The repository stays as it is.
pub fn removal(document: &Document, conf: &Conf, name: &ServiceName) -> Result<Vec<Edit>, Invalid> {
    if find(conf, name)?.1.attribute(REPOSITORY).is_none() {
        return Err(invalid("name", sentence!("{name} has no backups", name = name.bare())));
    }
    Ok(change(document, name, |own| own.attributes.retain(|name, _| !name.starts_with(PREFIX))))
}
