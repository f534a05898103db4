//! The backups of a PostgreSQL database: their card on the page of its service, and their forms.

use askama::Template;
use backend::app::Principal;
use backend::language::filters;
use backend::repo::accounts::users::Role;
use management::setup::databases::backups::{BackupEntries, RestoreEntries, state_text};
use management::setup::databases::state_text::{bytes_text, delay_text};
use model::conf::services::backups::Backup;
use model::conf::services::databases::{Database, DatabaseKind};
use model::conf::types::Node;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;
use model::status::{BackupStatus, DatabaseStatus, RestoreTest};

use super::databases::{ReviewPart, field};
use crate::Shell;
use crate::components::badge::{Badge, Kind};
use crate::components::fields::{Field, Widget};
use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;

/// A line of the card.
#[derive(Debug)]
pub struct Fact {
    pub marker: &'static str,
    pub label: &'static str,
    pub text: Text,
}

/// Part of the service's live panel.
#[derive(Debug, Template)]
#[template(path = "services/backups_card.html")]
pub struct BackupsCard {
    pub badge: Badge,
    /// Empty without backups.
    pub facts: Vec<Fact>,
    pub faults: Vec<Text>,
    pub has_primary: bool,
    /// Path of the service's page.
    pub path: String,
    pub csrf: String,
    pub administrator: bool,
    pub operator: bool,
}

fn badge(status: Option<&BackupStatus>, has_faults: bool) -> Badge {
    let (kind, word) = match status {
        _ if has_faults => (Kind::Warn, "needs attention"),
        Some(status) if status.running_since.is_some() => (Kind::Busy, "backing up"),
        Some(status) if status.last.is_some() => (Kind::Ok, "up to date"),
        Some(status) if status.checked.is_some() => (Kind::Busy, "no backup yet"),
        _ => (Kind::Off, "unknown"),
    };
    Badge { kind, word }
}

fn faults(status: &BackupStatus) -> Vec<Text> {
    let all = [
        status.archive_failure.as_ref().map(|it| sentence!("The WAL is not being archived: {why}", why = it.why)),
        status.failure.as_ref().map(|it| sentence!("The last backup failed: {why}", why = it.why)),
        (status.is_overdue && status.failure.is_none()).then(|| sentence!("The backup is overdue.")),
        status.has_hole.then(|| {
            sentence!(
                "The WAL archive has a gap. You cannot restore to a point in time after the gap until the next \
                 backup has been made."
            )
        }),
    ];
    all.into_iter().flatten().map(Text::from).collect()
}

fn test_result((node, test): (&NodeName, &RestoreTest)) -> Text {
    let at = state_text::time(test.at);
    let took = delay_text(test.duration_ms.saturating_mul(1000));
    if test.failure.is_some() {
        return sentence!("failed on {node} at {at}", node, at).into();
    }
    let commit = test.last_commit.map(|at| Text::from(sentence!("last commit {at}", at = state_text::time(at))));
    Text::clauses(
        [sentence!("passed on {node} at {at} (took {took})", node, at, took).into()]
            .into_iter()
            .chain(commit)
            .chain(test.warnings.iter().map(|text| sentence!("warning: {text}", text).into())),
    )
}

fn facts(backup: &Backup, database: &DatabaseStatus) -> Vec<Fact> {
    let status = database.backup();
    let read = status.filter(|status| status.checked.is_some());
    let last = read
        .and_then(|status| status.last.as_ref())
        .map(|last| Text::list([Text::from(state_text::time(last.finished)), bytes_text(last.size_bytes).into()]));
    let next = status.filter(|_| database.primary.is_some()).and_then(|status| match status.running_since {
        Some(_) => Some(sentence!("{percent} % copied", percent = status.percent.unwrap_or(0)).into()),
        None => status.next.map(|at| state_text::time(at).into()),
    });
    let periods = state_text::restorable(database).unwrap_or_else(|| "waiting for status from the cluster".into());
    let open = database
        .copies
        .iter()
        .find_map(|it| Some(state_text::open_restore(&it.node, it.figures.open_restore.as_ref()?)));
    let schedule =
        sentence!("{schedule}; kept for {days} d", schedule = backup.schedule.to_string(), days = backup.keep_days);
    let all = [
        ("restorable", "Restorable period", Some(periods)),
        ("last-backup", "Last backup", last),
        ("next-backup", "Next backup", next),
        (
            "restore-test",
            "Last test restore",
            Some(database.restore_test().map_or_else(|| "never".into(), test_result)),
        ),
        ("open-restore", "Open restore", open),
        ("repository", "Repository", Some(backup.repository.to_string().into())),
        ("schedule", "Schedule", Some(schedule.into())),
    ];
    all.into_iter().filter_map(|(marker, label, text)| Some(Fact { marker, label, text: text? })).collect()
}

impl BackupsCard {
    /// `None` for servers of which the cluster makes no backups.
    pub fn new(path: &str, configured: &Database, database: &DatabaseStatus, who: &Principal) -> Option<Self> {
        let backup = Some(configured).filter(|it| it.kind == DatabaseKind::Postgresql)?.backup();
        let status = database.backup().filter(|_| backup.is_some());
        let mut faults = status.map(faults).unwrap_or_default();
        let failed_test =
            database.restore_test().and_then(|(_, test)| test.failure.as_ref()).filter(|_| backup.is_some());
        faults.extend(failed_test.map(|why| Text::from(sentence!("The last test restore failed: {why}", why))));
        Some(Self {
            badge: match backup {
                Some(_) => badge(status.filter(|_| database.primary.is_some()), !faults.is_empty()),
                None => Badge { kind: Kind::Off, word: "not set up" },
            },
            facts: backup.map(|backup| facts(&backup, database)).unwrap_or_default(),
            faults,
            has_primary: database.primary.is_some(),
            path: path.to_owned(),
            csrf: who.csrf().to_owned(),
            administrator: who.may(Role::Administrator),
            operator: who.may(Role::Operator),
        })
    }
}

/// An empty field keeps the present value, so that is its placeholder.
fn kept(field: Field, present: &str) -> Field {
    if present.is_empty() { field } else { Field { placeholder: present.to_owned().into(), ..field } }
}

/// The fields that name a repository.
#[derive(Debug)]
pub struct RepositoryFields {
    pub place: Vec<Field>,
    pub bucket: Vec<Field>,
    pub encryption: Vec<Field>,
    /// Like `lost_secret`.
    pub lost_passphrase: bool,
    /// The place or any field of a bucket has a value.
    pub is_entered: bool,
    pub is_bucket: bool,
    /// A secret key was entered. It is never sent back to the browser.
    pub lost_secret: bool,
    /// Whether the consent to replace an `archive_command` is ticked; `None` while nobody needs it.
    pub replaces: Option<bool>,
}

impl RepositoryFields {
    pub fn new(entries: &BackupEntries, present: &BackupEntries) -> Self {
        let help = "A folder that all nodes have mounted, ssh://USER@HOST/FOLDER, or s3://BUCKET/FOLDER.";
        let place = field("repository", "Repository", (help, "/mnt/backup"), entries.repository.clone());
        let lost_secret = entries.secret_key().is_some();
        let has_secret = !present.key_id.is_empty();
        let secret =
            field("secret", "Secret key", ("The secret key is stored only on the cluster nodes.", ""), String::new());
        let endpoint = ("The HTTPS server that hosts the S3 bucket.", "s3.eu-central-1.amazonaws.com");
        let authority = (
            "The CA certificate file, needed only if the S3 server uses a private CA. The file must exist on \
             every node.",
            "",
        );
        let bucket = vec![
            kept(field("endpoint", "Endpoint", endpoint, entries.endpoint.clone()), &present.endpoint),
            kept(field("region", "Region", ("", "us-east-1"), entries.region.clone()), &present.region),
            kept(field("key_id", "Access key ID", ("", ""), entries.key_id.clone()), &present.key_id),
            // The field shows only whether there is a value.
            Field { widget: Widget::Secret, value: "*".repeat(usize::from(has_secret && !lost_secret)), ..secret },
            kept(field("ca_file", "CA certificate", authority, entries.ca_file.clone()), &present.ca_file),
        ];
        let is_bucket = entries.repository.to_ascii_lowercase().contains("s3:") || lost_secret;
        Self {
            place: vec![kept(Field { required: present.repository.is_empty(), ..place }, &present.repository)],
            bucket,
            encryption: encryption_fields(entries, present),
            lost_passphrase: !entries.passphrase.is_empty(),
            is_entered: is_bucket || !entries.repository.is_empty(),
            is_bucket,
            lost_secret,
            replaces: entries.replace_archive_command.then_some(true),
        }
    }

    /// Shows the consent if the review asks for it.
    pub fn offer_replacement(&mut self, review: Option<&ReviewPart>) {
        let mut remedies = review.into_iter().flat_map(|review| &review.errors).map(|(_, remedy)| remedy);
        if remedies.any(|remedy| remedy.contains("replace_archive_command")) {
            self.replaces.get_or_insert(false);
        }
    }
}

fn options(field: Field, choices: &[(&str, &'static str)]) -> Field {
    let choices = choices.iter().map(|(value, label)| ((*value).to_owned(), (*label).into())).collect();
    Field { widget: Widget::Options, choices, ..field }
}

/// A form that is shown again has lost its passphrase, and must not create an unencrypted repository then.
fn encryption_fields(entries: &BackupEntries, present: &BackupEntries) -> Vec<Field> {
    let help = "Keep a copy of the passphrase outside the cluster: you cannot restore a backup without it.";
    let is_stored = !present.encrypt.is_empty() && entries.passphrase.is_empty();
    let passphrase = field("passphrase", "Passphrase", (help, ""), "*".repeat(usize::from(is_stored)));
    let chosen = if entries.passphrase.is_empty() { &entries.encrypt } else { "yes" };
    let encrypt = field(
        "encrypt",
        "Encryption",
        ("You cannot change the encryption setting after the backup repository is created.", ""),
        chosen.to_owned(),
    );
    vec![
        Field { widget: Widget::Secret, ..passphrase },
        options(encrypt, &[("", "automatic"), ("yes", "yes"), ("no", "no")]),
    ]
}

pub fn schedule_fields(entries: &BackupEntries, present: &BackupEntries) -> Vec<Field> {
    let schedule = "When backups run, in the time zone of the nodes. Examples: daily 02:00, weekly sunday 02:00, \
        hourly, every 6h.";
    let keep = "How far back in time you want to be able to restore, in days or weeks.";
    let test =
        "Each test restore makes a replica read the whole backup repository, which may incur data transfer charges.";
    let choices = [("", "not decided"), ("weekly", "every week"), ("off", "never; I accept the risk")];
    let is_decided = present.repository.is_empty() || !present.test.is_empty();
    vec![
        kept(field("schedule", "Schedule", (schedule, "daily 02:00"), entries.schedule.clone()), &present.schedule),
        kept(field("keep", "Retention", (keep, "14d"), entries.keep.clone()), &present.keep),
        options(field("test", "Test restores", (test, ""), entries.test.clone()), &choices[usize::from(is_decided)..]),
    ]
}

pub fn restore_fields<'a>(
    entries: &RestoreEntries,
    nodes: impl Iterator<Item = &'a Node>,
    is_test: bool,
) -> Vec<Field> {
    let help = "Enter a time with its time zone, an age such as 10m (ten minutes ago), or latest. Transactions \
        committed after that point are not restored.";
    let time = field("time", "Point in time", (help, if is_test { "latest" } else { "" }), entries.time.clone());
    let help = if is_test {
        "Default: a replica."
    } else {
        "The node that runs the restored primary. Default: the current primary."
    };
    let nodes = nodes.map(|node| (node.name.to_string(), node.name.as_str().into()));
    let stay = "How long the restored copy stays available, such as 2h, so that you can dump a table from it. Leave \
         empty to only verify the backups and then delete the copy.";
    let mut fields = vec![
        Field { required: !is_test, ..time },
        Field {
            widget: Widget::Options,
            choices: [(String::new(), "automatic".into())].into_iter().chain(nodes).collect(),
            ..field("node", "On node", (help, ""), entries.node.clone())
        },
    ];
    fields.extend(is_test.then(|| field("stay", "Keep the restored copy for", (stay, ""), entries.stay.clone())));
    fields
}

#[derive(Debug, Template)]
#[template(path = "services/backups.html")]
pub struct BackupsPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub service: String,
    /// Path of the service's page.
    pub root: String,
    pub is_set_up: bool,
    pub repository: RepositoryFields,
    pub schedule: Vec<Field>,
    /// Only one with errors.
    pub review: Option<ReviewPart>,
    pub errors: FormErrors,
}

#[derive(Debug, Template)]
#[template(path = "services/restore.html")]
pub struct RestorePage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub service: String,
    /// Path of the service's page.
    pub root: String,
    pub is_test: bool,
    pub is_clone: bool,
    /// What can be restored, if that is known.
    pub periods: Option<Text>,
    pub fields: Vec<Field>,
    pub is_set_up: bool,
    pub repository: RepositoryFields,
    pub review: Option<ReviewPart>,
    pub errors: FormErrors,
}

impl RestorePage {
    /// Whether only the confirmation is missing.
    pub fn is_ready(&self) -> bool {
        self.review.as_ref().is_some_and(|review| review.errors.is_empty())
    }

    fn heading(&self) -> Text {
        let name = &self.service;
        let stays = self.fields.iter().any(|field| field.name == "stay" && !field.value.is_empty());
        Text::from(match self.is_test {
            true if stays => sentence!("Get a table of {name} back", name),
            true => sentence!("Test a restore of {name}", name),
            false => sentence!("Restore {name}", name),
        })
    }

    fn action(&self) -> String {
        format!("{}/{}", self.root, if self.is_test { "test-restore" } else { "restore" })
    }
}
