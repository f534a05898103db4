//! The support bundle: the parts that nodes contribute, and the archive that luci and `clustat --bundle` make of them.
//! Each node masks its own part, because only the node has its secrets.

use std::fmt::Write as _;
use std::io;

use flate2::Compression;
use flate2::write::GzEncoder;
use model::ids::NodeName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::formats::masking::Mask;
use crate::formats::period::{DAY_US, Period, SECOND_US, time_text};
use crate::wire::logs::{LogEntry, NodeLog};

/// The default length of the period.
pub const LENGTH_US: u64 = DAY_US;
/// Maximum size of a node's part as JSON.
pub const PART_MAX_BYTES: usize = 32 * 1024 * 1024;

/// A file of the archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BundleFile {
    pub name: String,
    pub text: String,
}

impl BundleFile {
    pub fn new(name: &str, text: String) -> Self {
        Self { name: name.to_owned(), text }
    }

    /// A value as JSON, with its strings masked.
    pub fn json(name: &str, value: &impl Serialize, mask: &Mask) -> Self {
        let mut value = serde_json::to_value(value).unwrap_or_else(|error| error.to_string().into());
        mask.hide_in_json(&mut value);
        Self::new(name, format!("{value:#}\n"))
    }
}

/// What one node contributes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BundlePart {
    pub files: Vec<BundleFile>,
    pub log: NodeLog,
    /// What could not be collected, and why.
    pub missing: Vec<String>,
}

impl BundlePart {
    /// The part of a node that contributed nothing.
    pub fn failed(why: String) -> Self {
        Self { missing: vec![why], ..Self::default() }
    }
}

/// A node asks another node for its part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PeerBundleQuestion {
    /// Derived from the corosync key and the certificate of the node that is asked.
    pub proof: String,
    pub period: Period,
}

/// The part of another node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PeerBundleAnswer {
    /// Shows that the responding node has the key, too.
    pub proof: String,
    pub part: BundlePart,
}

/// All contents of an archive.
#[derive(Debug, Clone, Default)]
pub struct Bundle {
    pub cluster: String,
    /// The program that collected the parts, with its version.
    pub collector: String,
    pub at_us: u64,
    pub period: Period,
    /// What the collector adds about the whole cluster.
    pub files: Vec<BundleFile>,
    pub nodes: Vec<(NodeName, BundlePart)>,
}

impl Bundle {
    /// The folder in the archive: `prod-support-20261121-015209`.
    fn folder(&self) -> String {
        let time: String = time_text(self.at_us).chars().take(19).filter(|it| !matches!(it, '-' | ':')).collect();
        format!("{}-support-{}", plain(&self.cluster), time.replace('T', "-"))
    }

    pub fn file_name(&self) -> String {
        format!("{}.tar.gz", self.folder())
    }

    /// One line for each thing that the bundle lacks.
    pub fn missing(&self) -> Vec<String> {
        let parts = self.nodes.iter().map(|(node, part)| (node.as_str(), part));
        let of_part = |(source, part): (&str, &BundlePart)| {
            let cut = |at_us| format!("the log reached its limit; lines before {} are missing", time_text(at_us));
            let all = part.missing.iter().cloned().chain(part.log.older_us.map(cut));
            all.map(|what| format!("{source}: {what}")).collect::<Vec<_>>()
        };
        parts.flat_map(of_part).collect()
    }

    /// The bundle as a tar archive, compressed with gzip.
    pub fn archive(&self) -> io::Result<Vec<u8>> {
        let folder = self.folder();
        let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
        let mut add = |path: &str, text: &str| {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mode(0o600);
            header.set_uid(0);
            header.set_gid(0);
            header.set_mtime(self.at_us / SECOND_US);
            archive.append_data(&mut header, format!("{folder}/{path}"), text.as_bytes())
        };
        add("README.txt", &self.summary())?;
        add("journal.log", &self.journal())?;
        for file in &self.files {
            add(&plain(&file.name), &file.text)?;
        }
        for (node, part) in &self.nodes {
            for file in &part.files {
                add(&format!("nodes/{}/{}", plain(node.as_str()), plain(&file.name)), &file.text)?;
            }
        }
        archive.into_inner()?.finish()
    }

    fn summary(&self) -> String {
        let nodes: Vec<&str> = self.nodes.iter().map(|(node, _)| node.as_str()).collect();
        let missing: Vec<String> = self.missing().iter().map(|line| format!("  {line}\n")).collect();
        format!(
            "Support bundle of the cluster {}\n\nCreated  {} by {}\nPeriod   {} to {}\nNodes    {}\n\n\
             journal.log has the logs of all nodes, oldest line first, by the clock of each node.\n\
             The diagnosis, and the configuration and status in nodes/, are those at the time of creation.\n\
             Passwords are replaced by (secret). Key files are not included.\n\nMissing\n{}",
            self.cluster,
            time_text(self.at_us),
            self.collector,
            time_text(self.period.since_us),
            time_text(self.period.until_us.unwrap_or(self.at_us)),
            nodes.join(", "),
            if missing.is_empty() { "  nothing\n".to_owned() } else { missing.concat() },
        )
    }

    fn journal(&self) -> String {
        let mut lines: Vec<(&NodeName, &LogEntry)> = Vec::new();
        for (node, part) in &self.nodes {
            lines.extend(part.log.entries.iter().rev().map(|entry| (node, entry)));
        }
        lines.sort_by_key(|(_, entry)| entry.at_us);
        let mut journal = String::new();
        for (node, LogEntry { at_us, program, level, text }) in lines {
            let at = time_text(*at_us);
            let text = text.replace('\n', "\n    ");
            // Writing to a String cannot fail.
            let _ = writeln!(journal, "{at} {node} {program}: {}{text}", level.prefix());
        }
        journal
    }
}

/// A name as one harmless part of a path.
fn plain(name: &str) -> String {
    let kept = |(at, letter): (usize, char)| {
        if letter.is_ascii_alphanumeric() || (at > 0 && matches!(letter, '-' | '.')) { letter } else { '_' }
    };
    if name.is_empty() { "_".to_owned() } else { name.chars().enumerate().map(kept).collect() }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;
    use crate::wire::logs::LogLevel;

    #[test]
    fn archive_merges_the_logs_names_what_is_missing_and_stays_in_its_folder() {
        let part = |times: &[u64], older_us| {
            let entry = |at_us: &u64| LogEntry {
                at_us: *at_us,
                program: "p".into(),
                level: LogLevel::Error,
                text: "a\nb".into(),
            };
            let files = vec![BundleFile::new("../x", "text".into())];
            BundlePart {
                files,
                log: NodeLog { entries: times.iter().map(entry).collect(), older_us },
                missing: Vec::new(),
            }
        };
        let nodes = vec![
            ("n1".into(), part(&[3, 1], None)),
            ("..".into(), part(&[2], Some(1))),
            ("n3".into(), BundlePart::failed("timeout".into())),
        ];
        let bundle = Bundle { cluster: "a b".into(), nodes, ..Bundle::default() };
        assert_eq!(bundle.file_name(), "a_b-support-19700101-000000.tar.gz");
        let (bytes, mut files) = (bundle.archive().unwrap(), Vec::new());
        for entry in tar::Archive::new(flate2::read::GzDecoder::new(&bytes[..])).entries().unwrap() {
            let (mut entry, mut text) = (entry.unwrap(), String::new());
            entry.read_to_string(&mut text).unwrap();
            files.push((entry.path().unwrap().strip_prefix(bundle.folder()).unwrap().display().to_string(), text));
        }
        let names: Vec<&str> = files.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(names, ["README.txt", "journal.log", "nodes/n1/_._x", "nodes/_./_._x"]);
        assert!(files[0].1.contains("  n3: timeout\n") && files[0].1.contains("  ..: the log reached its limit"));
        let nodes: Vec<&str> = files[1].1.lines().step_by(2).filter_map(|line| line.split(' ').nth(1)).collect();
        assert_eq!(nodes, ["n1", "..", "n1"]);
        assert!(files[1].1.starts_with("1970-01-01T00:00:00.000001Z n1 p: error: a\n    b\n"));
    }
}
