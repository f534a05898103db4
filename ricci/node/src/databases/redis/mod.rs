//! Where Redis or Valkey is installed on this node, and what its data folder contains.
//!
//! The packages differ only in their name: /usr/bin/NAME-server, /etc/NAME/NAME.conf, /var/lib/NAME and the user NAME.
//! The unit is NAME-server.service on Debian, and NAME.service on Enterprise Linux.

mod session;
mod settings;

use std::io::{self, Read as _};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::net::TcpStream;

pub use self::session::Session;
pub use self::settings::is_reserved;
use super::{Contents, entries};

/// The oldest version that can deny single subcommands to a user, and that reports the settings that it refuses.
pub const VERSION_MIN: (u32, u32) = (7, 0);

const ANSWER_WAIT: Duration = Duration::from_secs(5);
/// A snapshot without keys has about 100 bytes.
const EMPTY_BYTES_MAX: u64 = 1024;

/// Configuration files may include each other.
const INCLUDE_DEPTH_MAX: u8 = 3;

/// One installed server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layout {
    /// `redis` or `valkey`.
    pub name: &'static str,
    pub data: PathBuf,
    /// The distribution's unit for this data; `None` for a folder that it does not know.
    pub unit: Option<String>,
    /// The distribution's configuration file, and its text with the included files.
    pub config_file: PathBuf,
    config: String,
}

impl Layout {
    /// The server for the data in `directory`, or for the distribution's folder. `None`: it is not installed.
    pub fn find(name: &'static str, directory: Option<&str>) -> Option<Self> {
        Self::find_below(Path::new("/"), name, directory.map(Path::new))
    }

    fn find_below(root: &Path, name: &'static str, directory: Option<&Path>) -> Option<Self> {
        if !root.join(format!("usr/bin/{name}-server")).exists() {
            return None;
        }
        let files = [format!("etc/{name}/{name}.conf"), format!("etc/{name}.conf")].map(|file| root.join(file));
        let config_file = files.into_iter().find(|file| file.exists()).unwrap_or_default();
        let config = expand(root, &config_file, INCLUDE_DEPTH_MAX);
        let theirs = value(&config, "dir").map(PathBuf::from).filter(|path| path.is_absolute());
        let theirs = theirs.unwrap_or_else(|| root.join("var/lib").join(name));
        let is_installed = |unit: &String| {
            ["lib", "usr/lib"].iter().any(|lib| root.join(lib).join("systemd/system").join(unit).exists())
        };
        let unit = [format!("{name}-server.service"), format!("{name}.service")].into_iter().find(is_installed);
        Some(match directory.filter(|directory| *directory != theirs) {
            Some(directory) => {
                Self { name, data: directory.to_owned(), unit: None, config_file, config: String::new() }
            }
            None => Self { name, data: theirs, unit, config_file, config },
        })
    }

    /// The path of `server` or `cli`.
    pub fn program(&self, suffix: &str) -> String {
        format!("/usr/bin/{}-{suffix}", self.name)
    }

    /// The port of the distribution's server.
    pub fn port(&self) -> u16 {
        value(&self.config, "port").and_then(|port| port.parse().ok()).filter(|port| *port != 0).unwrap_or(6379)
    }

    /// The settings with the names in the data folder: of the snapshot, and of the append-only file and its folder.
    pub fn names(&self) -> [(&'static str, &str); 3] {
        [("dbfilename", "dump.rdb"), ("appendfilename", "appendonly.aof"), ("appenddirname", "appendonlydir")]
            .map(|(name, default)| (name, value(&self.config, name).unwrap_or(default)))
    }

    pub fn snapshot(&self) -> PathBuf {
        self.data.join(self.names()[0].1)
    }

    /// The folder of the append-only file.
    pub fn log_folder(&self) -> PathBuf {
        self.data.join(self.names()[2].1)
    }

    /// Whether there is an append-only file, in its folder or as versions before 7 wrote it.
    pub fn has_log(&self) -> bool {
        let name = self.names()[1].1;
        self.log_folder().join(format!("{name}.manifest")).exists() || self.data.join(name).exists()
    }

    /// Whether the distribution's server loads the append-only file instead of the snapshot.
    pub fn uses_log(&self) -> bool {
        value(&self.config, "appendonly").is_some_and(|it| it.eq_ignore_ascii_case("yes"))
    }

    /// What the data folder contains. A running server can have more in its memory; see `has_keys`.
    pub fn contents(&self) -> Contents {
        super::contents(&self.data, || {
            let mut bytes = Vec::new();
            let read =
                std::fs::File::open(self.snapshot()).and_then(|it| it.take(EMPTY_BYTES_MAX).read_to_end(&mut bytes));
            read.is_ok() && is_empty_snapshot(&bytes) && entries(&self.data) == [self.snapshot()]
        })
    }

    /// Whether the distribution's server has keys, or does not answer. Call it only while its unit is active.
    pub async fn has_keys(&self) -> bool {
        let answer = self.ask_theirs(&["INFO", "keyspace"]).await;
        !answer.is_ok_and(|values| !values.concat().contains("keys="))
    }

    /// Makes the distribution's server save its data when it stops, whatever its configuration says. Call it only while
    /// its unit is active.
    pub async fn save_at_stop(&self) {
        if let Err(error) = self.ask_theirs(&["CONFIG", "SET", "save", "3600 1"]).await {
            tracing::warn!("cannot turn on the snapshots of {}; its own settings apply: {error}", self.name);
        }
    }

    async fn ask_theirs(&self, command: &[&str]) -> io::Result<Vec<String>> {
        let asked = async {
            let mut session = Session::new(TcpStream::connect((Ipv4Addr::LOCALHOST, self.port())).await?);
            if let Some(password) = value(&self.config, "requirepass").filter(|it| !it.is_empty()) {
                session.run(&[&["AUTH", password]]).await?;
            }
            session.run(&[command]).await
        };
        tokio::time::timeout(ANSWER_WAIT, asked).await?
    }
}

/// The text of a configuration file with the files that it includes. Their names can have one `*`.
fn expand(root: &Path, file: &Path, depth: u8) -> String {
    let included = |pattern: &str| {
        let pattern = root.join(pattern.trim_start_matches('/'));
        let text = pattern.to_string_lossy();
        let Some((start, end)) = text.split_once('*') else { return expand(root, &pattern, depth - 1) };
        let mut files = entries(pattern.parent().unwrap_or(root));
        files.retain(|file| file.to_str().is_some_and(|file| file.starts_with(start) && file.ends_with(end)));
        files.iter().map(|file| expand(root, file, depth - 1)).collect()
    };
    let expanded =
        |line: &str| value(line, "include").filter(|_| depth > 0).map_or_else(|| format!("{line}\n"), included);
    String::from_utf8_lossy(&std::fs::read(file).unwrap_or_default()).lines().map(expanded).collect()
}

/// The value that counts in the text of a configuration, without its quotes.
pub fn value<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let mut settings = text.lines().rev().filter_map(|line| line.trim().split_once([' ', '\t']));
    settings
        .find(|(found, _)| found.eq_ignore_ascii_case(name))
        .map(|(_, value)| value.trim().trim_matches(['"', '\'']))
}

/// The major and minor version in the output of `--version`. Copies must share both, for the format of snapshots.
pub fn version(output: &str) -> Option<(u32, u32)> {
    let mut numbers = output.split_once(" v=")?.1.split(['.', ' ']).map(str::parse::<u32>);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

/// Whether a snapshot has only its signature, fields about the server, and its end mark.
pub fn is_empty_snapshot(bytes: &[u8]) -> bool {
    /// The bytes after a short text or a number.
    fn skip(bytes: &[u8]) -> Option<&[u8]> {
        let (&first, rest) = bytes.split_first()?;
        rest.get(
            match first {
                0..0x40 => usize::from(first),
                0xC0..=0xC2 => 1 << (first - 0xC0),
                _ => return None,
            }..,
        )
    }
    let mut rest = bytes.get(9..).filter(|_| bytes.starts_with(b"REDIS") || bytes.starts_with(b"VALKEY"));
    while let Some([0xFA, field @ ..]) = rest {
        rest = skip(field).and_then(skip);
    }
    matches!(rest, Some([0xFF, ..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &[u8] =
        b"REDIS0010\xfa\x09redis-ver\x067.0.15\xfa\x0aredis-bits\xc0\x40\xfa\x05ctime\xc2\x92\xa5\x30\x6b";

    fn put(root: &Path, path: &str, bytes: &[u8]) {
        let path = root.join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, bytes).unwrap();
    }

    #[test]
    fn only_a_snapshot_without_keys_is_a_fresh_server() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        put(root, "usr/bin/redis-server", b"");
        let contents = || Layout::find_below(root, "redis", None).unwrap().contents();
        assert_eq!(contents(), Contents::Nothing);
        put(root, "var/lib/redis/dump.rdb", &[HEAD, b"\xfe\x00\xfb\x01\x00\x00\x01k\x01v\xffchecksum"].concat());
        assert_eq!(contents(), Contents::Data);
        put(root, "var/lib/redis/dump.rdb", &[HEAD, b"\xffchecksum"].concat());
        assert_eq!(contents(), Contents::Fresh);
        put(root, "var/lib/redis/appendonlydir/appendonly.aof.manifest", b"");
        assert_eq!(contents(), Contents::Data);
        assert!((0..=HEAD.len()).all(|end| !is_empty_snapshot(&HEAD[..end])));
    }

    #[test]
    fn valkey_is_found_beside_redis_with_its_own_unit_and_settings() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        put(root, "usr/bin/redis-server", b"");
        assert_eq!(Layout::find_below(root, "valkey", None), None);
        put(root, "usr/bin/valkey-server", b"");
        put(root, "usr/lib/systemd/system/valkey-server.service", b"");
        put(root, "etc/valkey/valkey.conf", b"port 6379\n# dir /no\ndir /srv/valkey\ninclude /etc/site.conf\n");
        put(root, "etc/site.conf", b"PORT 6380\ndbfilename \"site.rdb\"");
        let layout = Layout::find_below(root, "valkey", None).unwrap();
        assert_eq!((layout.port(), layout.snapshot()), (6380, PathBuf::from("/srv/valkey/site.rdb")));
        assert_eq!(layout.unit.as_deref(), Some("valkey-server.service"));
        assert_eq!(Layout::find_below(root, "valkey", Some(Path::new("/srv/other"))).unwrap().unit, None);
        assert_eq!(version("Valkey server v=8.1.1 sha=00000000:0"), Some((8, 1)));
    }
}
