//! The backups of a PostgreSQL database. They are attributes of `<database>`, because earlier releases refuse unknown
//! children.

use std::collections::BTreeMap;
use std::fmt;

use super::databases::Database;
use crate::conf::secrets::sealed;
use crate::sentence;
use crate::sentence::Sentence;

/// Begins the name of every attribute that is read here.
pub const PREFIX: &str = "backup_";
/// Backups are set up if this attribute is present.
pub const REPOSITORY: &str = "backup_repository";
/// The secret key of S3.
pub const SECRET: &str = "backup_secret";
/// The passphrase of an encrypted repository.
pub const PASSPHRASE: &str = "backup_cipher_secret";
/// How far back a restore must be possible.
pub const KEEP: &str = "backup_keep";
/// Whether the cluster tests restores by itself.
pub const TEST: &str = "backup_test";
/// The number of the last restore. Data from before that restore is no copy of the database.
pub const RESTORED: &str = "restored";
/// Settings of the server that backups take over.
pub const ARCHIVE_SETTINGS: [&str; 3] = ["archive_mode", "archive_command", "archive_library"];

const KEEP_DAYS_DEFAULT: u32 = 14;
/// The longest retention.
pub const KEEP_DAYS_MAX: u32 = 3650;
const DAY_MINUTES: u32 = 24 * 60;
/// The first day of 1970 was a Thursday.
const WEEKDAYS: [&str; 7] = ["thursday", "friday", "saturday", "sunday", "monday", "tuesday", "wednesday"];

/// Where and when backups are made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backup {
    pub repository: Repository,
    pub schedule: Schedule,
    /// Any time within so many days can be restored.
    pub keep_days: u32,
    /// `None`: the administrator has not decided, so there are no tests.
    pub tests_weekly: Option<bool>,
    /// The passphrase, or a reference to it.
    pub passphrase: Option<String>,
}

/// A repository of pgBackRest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Repository {
    pub storage: Storage,
    /// Absolute, without a slash at its end.
    pub path: String,
}

/// What holds a repository.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Storage {
    /// A folder that all nodes have mounted.
    Folder,
    Ssh {
        user: String,
        host: String,
        port: u16,
    },
    S3(Bucket),
}

/// A bucket of S3, and its login.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bucket {
    pub name: String,
    /// A host, optionally with a port.
    pub endpoint: String,
    pub region: String,
    pub key_id: String,
    /// The secret key, or a reference to it.
    pub secret: String,
    pub ca_file: Option<String>,
}

/// Times that repeat, in the local time of the primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Schedule {
    every_minutes: u32,
    /// The first time, in minutes since 1970.
    first_minute: u32,
}

/// An attribute that is missing or invalid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// Its name without `PREFIX`.
    pub field: &'static str,
    /// What to enter.
    pub hint: Sentence,
}

impl Database {
    /// `None` unless valid backups are set up.
    pub fn backup(&self) -> Option<Backup> {
        Backup::read(&self.attributes).ok().flatten()
    }

    /// The number of the last restore; 0 if there was none.
    pub fn restored(&self) -> u64 {
        self.attribute(RESTORED).and_then(|number| number.parse().ok()).unwrap_or(0)
    }
}

/// Values become words of commands and lines of files.
fn is_plain(text: &str, also: &str) -> bool {
    text.starts_with(|first: char| first != '-') && text.chars().all(|it| it.is_alphanumeric() || also.contains(it))
}

fn path(text: &str) -> Option<String> {
    let parts: Vec<&str> = text.split('/').filter(|part| !part.is_empty()).collect();
    let is_valid =
        text.starts_with('/') && is_plain(text, "/._-+@") && !parts.iter().any(|it| [".", ".."].contains(it));
    is_valid.then(|| format!("/{}", parts.join("/")))
}

fn host_and_port(text: &str) -> Option<(&str, Option<u16>)> {
    let (host, port) = match text.split_once(':') {
        Some((host, port)) => (host, Some(port.parse().ok().filter(|port| *port > 0)?)),
        None => (text, None),
    };
    is_plain(host, ".-_").then_some((host, port))
}

fn days(text: &str) -> Option<u32> {
    let (count, unit) = text.split_at(text.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(text.len()));
    let unit = match unit.trim().to_ascii_lowercase().as_str() {
        "" | "d" | "day" | "days" => 1,
        "w" | "week" | "weeks" => 7,
        _ => return None,
    };
    count.parse::<u32>().ok()?.checked_mul(unit).filter(|days| (1..=KEEP_DAYS_MAX).contains(days))
}

/// Reads yes or no.
pub fn switch(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "yes" | "1" | "true" | "on" => Some(true),
        "no" | "0" | "false" | "off" => Some(false),
        _ => None,
    }
}

struct Fields<'a>(&'a BTreeMap<String, String>);

impl Fields<'_> {
    fn text(&self, field: &str) -> Option<&str> {
        self.0.get(&format!("{PREFIX}{field}")).map(|text| text.trim()).filter(|text| !text.is_empty())
    }

    fn bucket(&self, name: &str) -> Result<Bucket, Fault> {
        let word = |field, default: Option<&str>, also: &str, hint| {
            let text = self.text(field).or(default).filter(|text| is_plain(text, also));
            text.map(str::to_owned).ok_or(Fault { field, hint })
        };
        let endpoint = self.text("endpoint").map(|text| text.trim_start_matches("https://").trim_end_matches('/'));
        let endpoint = endpoint.filter(|text| host_and_port(text).is_some()).ok_or_else(|| Fault {
            field: "endpoint",
            hint: sentence!(
                "enter the hostname of the S3 server (HTTPS) that hosts the bucket, such as \
                 s3.eu-central-1.amazonaws.com"
            ),
        })?;
        let no_path = || Fault { field: "ca_file", hint: sentence!("enter the full path of a certificate file") };
        let secret = self.text("secret").filter(|secret| sealed::is_value(secret));
        Ok(Bucket {
            name: name.to_owned(),
            endpoint: endpoint.to_owned(),
            region: word("region", Some("us-east-1"), "-_", sentence!("enter a region, such as eu-central-1"))?,
            key_id: word("key_id", None, "-_.:@+/=$", sentence!("enter the ID of the access key"))?,
            secret: secret.ok_or_else(|| Fault { field: "secret", hint: sentence!("enter the secret key") })?.into(),
            ca_file: self.text("ca_file").map(|file| path(file).ok_or_else(no_path)).transpose()?,
        })
    }

    fn repository(&self, text: &str) -> Result<Repository, Fault> {
        let invalid = || Fault {
            field: "repository",
            hint: sentence!("enter /FOLDER, ssh://USER@HOST/FOLDER or s3://BUCKET/FOLDER, without blanks"),
        };
        let (scheme, rest) = text.split_once("://").unwrap_or(("file", text));
        let (place, folder) = rest.find('/').map_or((rest, "/"), |at| rest.split_at(at));
        let path = path(folder).ok_or_else(invalid)?;
        let storage = match scheme.to_ascii_lowercase().as_str() {
            "file" if place.is_empty() && path != "/" => Storage::Folder,
            "ssh" if path != "/" => {
                let (user, server) = place.split_once('@').unwrap_or(("postgres", place));
                let (host, port) = host_and_port(server).filter(|_| is_plain(user, ".-_")).ok_or_else(invalid)?;
                Storage::Ssh { user: user.to_owned(), host: host.to_owned(), port: port.unwrap_or(22) }
            }
            "s3" if is_plain(place, ".-_") => Storage::S3(self.bucket(place)?),
            _ => return Err(invalid()),
        };
        Ok(Repository { storage, path })
    }
}

impl Backup {
    /// Reads the attributes of a database. `None`: they name no repository.
    pub fn read(attributes: &BTreeMap<String, String>) -> Result<Option<Self>, Fault> {
        let fields = Fields(attributes);
        let Some(repository) = fields.text("repository") else { return Ok(None) };
        let repository = fields.repository(repository)?;
        let schedule = Schedule::parse(fields.text("schedule").unwrap_or("daily")).ok_or_else(|| Fault {
            field: "schedule",
            hint: sentence!("enter a schedule such as: daily 02:00, weekly sunday 02:00, hourly, or every 6h"),
        })?;
        let keep_days = fields.text("keep").map_or(Some(KEEP_DAYS_DEFAULT), days).ok_or_else(|| Fault {
            field: "keep",
            hint: sentence!("enter 1 to {max} days, such as 14d or 4w", max = KEEP_DAYS_MAX),
        })?;
        let tests_weekly = fields.text("test").map(|text| {
            let is_weekly = text.eq_ignore_ascii_case("weekly").then_some(true);
            is_weekly.or(switch(text)).ok_or_else(|| Fault {
                field: "test",
                hint: sentence!("enter weekly to test a restore every week, or off for no restore tests"),
            })
        });
        let tests_weekly = tests_weekly.transpose()?;
        let passphrase = fields.text("cipher_secret").map(str::to_owned);
        if passphrase.as_ref().is_some_and(|text| !sealed::is_value(text)) {
            return Err(Fault { field: "cipher_secret", hint: sentence!("enter the passphrase, on one line") });
        }
        Ok(Some(Self { repository, schedule, keep_days, tests_weekly, passphrase }))
    }

    /// The attributes that `read` reads.
    pub fn attributes(&self) -> BTreeMap<String, String> {
        let mut fields = vec![
            ("repository", self.repository.to_string()),
            ("schedule", self.schedule.to_string()),
            ("keep", format!("{}d", self.keep_days)),
        ];
        fields.extend(self.tests_weekly.map(|is_on| ("test", if is_on { "weekly" } else { "off" }.to_owned())));
        fields.extend(self.passphrase.clone().map(|passphrase| ("cipher_secret", passphrase)));
        if let Storage::S3(Bucket { endpoint, region, key_id, secret, ca_file, .. }) = self.repository.storage.clone() {
            fields.extend([("endpoint", endpoint), ("region", region), ("key_id", key_id), ("secret", secret)]);
            fields.extend(ca_file.map(|file| ("ca_file", file)));
        }
        fields.into_iter().map(|(field, value)| (format!("{PREFIX}{field}"), value)).collect()
    }
}

impl Repository {
    /// Its place without the login. Buckets of one name can be on several servers.
    pub fn identity(&self) -> String {
        match &self.storage {
            Storage::S3(bucket) => format!("{self} at {}", bucket.endpoint),
            Storage::Folder | Storage::Ssh { .. } => self.to_string(),
        }
    }
}

impl fmt::Display for Repository {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.storage {
            Storage::Folder => {}
            Storage::Ssh { user, host, port: 22 } => write!(f, "ssh://{user}@{host}")?,
            Storage::Ssh { user, host, port } => write!(f, "ssh://{user}@{host}:{port}")?,
            Storage::S3(bucket) => write!(f, "s3://{}", bucket.name)?,
        }
        f.write_str(&self.path)
    }
}

impl Schedule {
    fn parse(text: &str) -> Option<Self> {
        let text = text.to_ascii_lowercase().replace(',', " ");
        let mut words: Vec<&str> = text.split_whitespace().filter(|word| !["at", "on"].contains(word)).collect();
        let clock = match words.pop_if(|word| word.contains(':')).and_then(|word| word.split_once(':')) {
            Some((hour, minute)) => match (hour.parse::<u32>().ok()?, minute.parse::<u32>().ok()?) {
                (hour @ 0..24, minute @ 0..60) => Some(hour * 60 + minute),
                _ => return None,
            },
            None => None,
        };
        let minute = clock.unwrap_or(120);
        let weekly = |day: &str| {
            let (_, days) = WEEKDAYS.iter().zip(0..).find(|(name, _)| day.len() >= 3 && name.starts_with(day))?;
            Some((7 * DAY_MINUTES, days * DAY_MINUTES + minute))
        };
        let (every_minutes, first_minute) = match words[..] {
            [] | ["daily"] => (DAY_MINUTES, minute),
            ["hourly"] if clock.is_none() => (60, 0),
            ["every", count] | ["every", count, "h" | "hour" | "hours"] if clock.is_none() => {
                let hours = count.strip_suffix('h').unwrap_or(count).parse::<u32>().ok();
                (hours.filter(|hours| [1, 2, 3, 4, 6, 8, 12, 24].contains(hours))? * 60, 0)
            }
            ["weekly"] => weekly("sunday")?,
            ["weekly", day] | [day] => weekly(day)?,
            _ => return None,
        };
        Some(Self { every_minutes, first_minute })
    }

    /// The first time after this one. Both are local times, in seconds since 1970.
    pub fn next_after(self, local_s: i64) -> i64 {
        let every = i64::from(self.every_minutes) * 60;
        let first = i64::from(self.first_minute) * 60;
        local_s - (local_s - first).rem_euclid(every) + every
    }
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let day = self.first_minute / DAY_MINUTES;
        let minute = self.first_minute % DAY_MINUTES;
        let clock = format!("{:02}:{:02}", minute / 60, minute % 60);
        match self.every_minutes {
            60 => f.write_str("hourly"),
            DAY_MINUTES => write!(f, "daily {clock}"),
            minutes if minutes < DAY_MINUTES => write!(f, "every {}h", minutes / 60),
            _ => write!(f, "weekly {} {clock}", WEEKDAYS[day as usize]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(pairs: &[(&str, &str)]) -> Result<Backup, &'static str> {
        let attributes = pairs.iter().map(|(field, value)| (format!("{PREFIX}{field}"), (*value).to_owned())).collect();
        Backup::read(&attributes).map(Option::unwrap).map_err(|fault| fault.field)
    }

    #[test]
    fn repository_is_a_folder_a_host_or_a_bucket_and_stays_one_word() {
        let login = [("endpoint", "https://s3.example:9000/"), ("key_id", "AK1"), ("secret", "a/b+c")];
        for (text, expected) in [
            ("/mnt//backup/", Ok("/mnt/backup")),
            ("SSH://vault/srv/pg", Ok("ssh://postgres@vault/srv/pg")),
            ("ssh://me@vault:2222/srv", Ok("ssh://me@vault:2222/srv")),
            ("s3://bucket", Ok("s3://bucket/")),
            ("backup", Err("repository")),
            ("/", Err("repository")),
            ("/mnt/../etc", Err("repository")),
            ("/mnt/my backup", Err("repository")),
            ("ssh://-oOption/srv", Err("repository")),
        ] {
            let backup = read(&[&login[..], &[("repository", text)]].concat());
            assert_eq!(backup.clone().map(|it| it.repository.to_string()), expected.map(str::to_owned), "{text}");
            backup.into_iter().for_each(|it| assert_eq!(Backup::read(&it.attributes()), Ok(Some(it))));
        }
        assert_eq!(read(&[("repository", "s3://b"), ("endpoint", "http://s3.example")]), Err("endpoint"));
        assert_eq!(read(&[("repository", "s3://b"), login[0], login[1]]), Err("secret"));
        assert_eq!(read(&[("repository", "/b"), ("keep", "4 weeks")]).unwrap().keep_days, 28);
        assert_eq!(read(&[("repository", "/b"), ("keep", "0")]), Err("keep"));
    }

    #[test]
    fn schedule_gives_the_next_time() {
        // Tuesday, 2026-12-29 07:00.
        let (now, hour) = (1_798_527_600, 3600);
        for (text, canonical, next) in [
            ("daily", "daily 02:00", now + 19 * hour),
            ("Daily at 7:30", "daily 07:30", now + hour / 2),
            ("07:00", "daily 07:00", now + 24 * hour),
            ("hourly", "hourly", now + hour),
            ("every 6 hours", "every 6h", now + 5 * hour),
            ("Wed 07:00", "weekly wednesday 07:00", now + 24 * hour),
            ("weekly", "weekly sunday 02:00", now + (4 * 24 + 19) * hour),
        ] {
            let schedule = Schedule::parse(text).unwrap();
            assert_eq!((schedule.to_string().as_str(), schedule.next_after(now)), (canonical, next));
            assert_eq!(Schedule::parse(canonical), Some(schedule));
        }
        assert_eq!(["every 5h", "daily 24:00", "0 2 * * *", "hourly 02:00", "s"].map(Schedule::parse), [None; 5]);
    }
}
