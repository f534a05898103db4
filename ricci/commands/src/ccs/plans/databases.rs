//! The commands of `ccs` that edit the configuration of a replicated database, with the edits of
//! `management::setup::databases`.

use management::setup::databases::edits::{self, SettingsChange};
use management::setup::databases::{Invalid, backups};
use model::conf::edit::{Edit, apply, apply_all};
use model::conf::secrets::sealed;
use model::conf::services::poolers::{self, Pooler};
use model::conf::types::Conf;
use model::conf::{Document, load_view};
use model::ids::{ConfVersion, NodeName, ServiceName};
use model::status::ClusterStatus;
use procedures::Cluster;

use super::{database_settings, secrets};
use crate::ccs::command_line::options::{Options, attributes, take};
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::{self, NodeConnection, QUICK, block_on};
use crate::ccs::connection::target::{FetchedConf, Target, WriteOptions};
use crate::ccs::fault::CcsError;
use crate::ccs::json;
use crate::cluster::rgmanager_status;

pub(in crate::ccs) const EDITS: [&str; 10] = [
    "rmbackup",
    "setdatabase",
    "setparameter",
    "lsaccess",
    "setaccess",
    "addpooler",
    "lspoolers",
    "rmpooler",
    "rmcopy",
    "rmdatabase",
];

impl From<Invalid> for CcsError {
    fn from(Invalid { field, text }: Invalid) -> Self {
        // The console's form has the user of the PgBouncers beside other fields.
        Self::new(format!("{}: {text}", field.trim_start_matches("pooler_")))
    }
}

/// A configuration as it was read.
struct SourceConf {
    source: FetchedConf,
    document: Document,
    conf: Conf,
}

impl SourceConf {
    fn of(target: &mut Target) -> Result<Self, CcsError> {
        let source = target.read()?;
        let conf = load_view(&source.text).ok_or_else(|| CcsError::new("correct the errors in cluster.conf first"))?;
        Ok(Self { document: Document::parse(&source.text).0, source, conf })
    }

    /// The text of the next version.
    fn edited(&self, changes: &[Edit]) -> Result<String, CcsError> {
        let mut document = self.document.clone();
        apply_all(&mut document, changes).map_err(|(_, error)| error)?;
        apply(&mut document, &Edit::SetVersion { version: ConfVersion(self.conf.version.0 + 1) })?;
        Ok(document.print())
    }
}

/// Runs one of `EDITS`.
pub(in crate::ccs) fn edit(command: &str, options: &Options) -> Result<String, CcsError> {
    let mut target = crate::ccs::target(options)?;
    let read = SourceConf::of(&mut target)?;
    let document = &read.document;
    let conf = &read.conf;
    let Some((name, rest)) = options.words.split_first() else {
        return Err(CcsError::usage(format!("invalid use of --{command}")));
    };
    let name = ServiceName::parse(name);
    let changes = match (command, rest) {
        ("setdatabase", [_, ..]) => {
            let [clients, mode, drain, switchover_lag] =
                take(command, rest, ["clients", "mode", "drain", "switchover_lag"])?;
            let change = SettingsChange { clients, mode, drain, switchover_lag, ..SettingsChange::default() };
            vec![edits::change(document, conf, &name, &change)?]
        }
        ("setparameter", []) => {
            let settings = &edits::find(conf, &name)?.1.settings;
            json::extend(
                "items",
                settings.iter().map(|(name, value)| serde_json::json!({"name": name, "value": value})),
            );
            return Ok(edits::write_settings(settings));
        }
        ("setparameter", _) => {
            let given = attributes(rest)?.into_iter();
            let settings = given.map(|(name, value)| (name, Some(value).filter(|value| !value.is_empty()))).collect();
            vec![edits::change(document, conf, &name, &SettingsChange { settings, ..SettingsChange::default() })?]
        }
        ("lsaccess", []) => {
            let rules = &edits::find(conf, &name)?.1.access;
            json::extend("items", rules);
            return Ok(edits::write_access(rules));
        }
        ("setaccess", [_, ..]) => {
            vec![edits::change(
                document,
                conf,
                &name,
                &SettingsChange { access: Some(rest.join("\n")), ..SettingsChange::default() },
            )?]
        }
        ("lspoolers", []) => {
            let all = &edits::find(conf, &name)?.1.poolers;
            json::extend(
                "items",
                all.iter().map(|it| serde_json::json!({"host": it.host, "port": it.port, "user": it.user})),
            );
            return Ok(all
                .iter()
                .flat_map(|it| [it.to_string(), " user=".into(), it.user.clone(), "\n".into()])
                .collect());
        }
        ("addpooler" | "rmpooler", [_, ..]) => {
            let poolers = Some(changed_poolers(command, rest, &edits::find(conf, &name)?.1.poolers)?);
            vec![edits::change(document, conf, &name, &SettingsChange { poolers, ..SettingsChange::default() })?]
        }
        ("rmcopy", [node]) => {
            edits::remove_copy(document, conf, (&name, node.as_str()), owner(&target, &name).as_ref())?
        }
        ("rmbackup", []) => backups::removal(document, conf, &name)?,
        ("rmdatabase", []) => edits::remove(conf, &name)?,
        _ => return Err(CcsError::usage(format!("invalid use of --{command}"))),
    };
    let next = Document::parse(&read.edited(&changes)?).0;
    let mut passwords = sealed::plain(&next, |_, _, _| false);
    passwords
        .retain(|it| command == "addpooler" && options.file.is_none() && next.name(it.element) == poolers::ELEMENT);
    secrets::write_sealed(options, (&mut target, &read.source), next, passwords)?;
    if command == "setparameter" {
        await_settings(&mut target, conf, &name)?;
    }
    Ok(String::new())
}

/// The PgBouncers after `--addpooler` or `--rmpooler`. Adding a known one changes its login.
fn changed_poolers(command: &str, words: &[String], present: &[Pooler]) -> Result<Vec<Pooler>, CcsError> {
    let [host, port, user, password] = take(command, words, ["host", "port", "user", "password"])?;
    let host = host.ok_or_else(|| CcsError::usage(format!("--{command} needs host=HOST")))?;
    let port = port.map(|text| text.parse().map_err(|_| CcsError::usage(format!("port={text} is not a port number"))));
    let port = port.transpose()?;
    let mut all = present.to_vec();
    if command == "rmpooler" {
        all.retain(|it| !it.host.eq_ignore_ascii_case(&host) || port.is_some_and(|port| port != it.port));
        if all.len() == present.len() {
            return Err(CcsError::new(format!("the database has no such PgBouncer on {host}; see --lspoolers")));
        }
        return Ok(all);
    }
    let new = Pooler { host, port: port.unwrap_or(poolers::PORT), user: user.unwrap_or_default(), password };
    all.retain(|it| !it.has_address_of(&new));
    all.push(new);
    Ok(all)
}

/// Follows the instances until they have the new settings. Those with which they cannot run get their values of
/// `before` again.
fn await_settings(target: &mut Target, before: &Conf, name: &ServiceName) -> Result<(), CcsError> {
    // A file, a draft or a prediction changes no server.
    if status(target).and_then(|status| status.conf).is_none_or(|conf| conf.version <= before.version) {
        return Ok(());
    }
    let earlier = &edits::find(before, name)?.1.settings;
    let read = SourceConf::of(target)?;
    let database = edits::find(&read.conf, name)?.1;
    let mut refused = database_settings::follow(name, database, "new", || status(target))?;
    refused.retain(|setting, _| database.settings.get(setting) != earlier.get(setting));
    let Some(cause) = refused.values().next() else { return Ok(()) };
    let read = SourceConf::of(target)?;
    let settings = refused.keys().map(|setting| (setting.clone(), earlier.get(setting).cloned())).collect();
    let undo = edits::change(&read.document, &read.conf, name, &SettingsChange { settings, ..Default::default() })?;
    target.write(&read.source, &read.edited(&[undo])?, WriteOptions::default())?;
    database_settings::follow(name, edits::find(&SourceConf::of(target)?.conf, name)?.1, "previous", || {
        status(target)
    })?;
    let settings = Vec::from_iter(refused.keys().map(String::as_str)).join(", ");
    let name = name.bare();
    Err(CcsError::new(format!("the change of {settings} was taken back, because {name} cannot run with it: {cause}")))
}

/// A secret never changes, so the database and its client checks get a new one.
pub(super) fn set_password(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [name] = words else { return Err(options.misused()) };
    let nodes = Nodes::of_host(options, host.clone())?.without_draft()?;
    let mut target = Target::Host(host);
    let mut read = SourceConf::of(&mut target)?;
    let (_, database, _) = edits::find(&read.conf, &ServiceName::parse(name))?;
    let former = database.attribute("user_password").filter(|it| sealed::referred(it).is_some());
    let former = former
        .ok_or_else(|| CcsError::new(format!("the password of {name} is not stored as a secret; see --movesecrets")))?;
    let value = remote::ask_password(&format!("new {name}"))
        .map_err(|_| CcsError::usage("the password is missing; type it, or pass it on the standard input"))?;
    if !sealed::is_value(&value) {
        return Err(CcsError::new("the password must be one line that is not empty"));
    }
    let secret = format!("{}.password.{:08x}", database.name, nodes.random() >> 96);
    block_on(procedures::secrets::store_on_all_nodes(&nodes, &[(secret.clone(), value)]))?;
    for found in sealed::references(&read.document).iter().filter(|it| it.value.trim() == former) {
        sealed::replace(&mut read.document, found, &secret);
    }
    target.write(&read.source, &read.edited(&[])?, WriteOptions::of(options))?;
    Ok(format!("The password is in /etc/cluster/secrets/{secret} on each node.\n"))
}

/// `None` for a file, and for a cluster that is not running.
fn status(target: &Target) -> Option<ClusterStatus> {
    match target {
        Target::File(_) => None,
        Target::Local(_) => rgmanager_status::ask(QUICK).ok(),
        Target::Host(host) => host.call(calls::STATUS, &()).ok(),
    }
}

fn owner(target: &Target, name: &ServiceName) -> Option<NodeName> {
    status(target)?.service(name)?.owner.clone()
}
