//! Where PostgreSQL is installed on this node, and what its data folder contains.
//!
//! Debian has the programs of each version in /usr/lib/postgresql and the configuration in /etc/postgresql. Enterprise
//! Linux has the configuration in the data folder, and the programs in /usr/bin or, from PGDG, in /usr/pgsql-VERSION.

use std::path::{Path, PathBuf};

use model::conf::services::databases::Database;

use super::{Contents, entries};

/// The oldest version whose `pg_rewind` works with a configuration outside of the data folder.
pub const VERSION_MIN: u32 = 15;

/// Objects that users create have this ID or a higher one (`FirstNormalObjectId`).
const FIRST_USER_OID: u64 = 16_384;

/// One installed server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layout {
    /// The major version.
    pub version: u32,
    /// The folder of `postgres`, `initdb` and the other programs.
    pub bin: PathBuf,
    pub data: PathBuf,
    /// The folder of the distribution's postgresql.conf. On Enterprise Linux it is `data`.
    pub config: PathBuf,
    /// The distribution's unit for this data; `None` for a folder that it does not know.
    pub unit: Option<String>,
}

impl Layout {
    /// The server for the data in `directory`, or for the distribution's default folder. Of several versions, the one
    /// with data is preferred, then the latest. `None`: PostgreSQL is not installed in the version of the data.
    pub fn find(directory: Option<&str>) -> Option<Self> {
        Self::find_below(Path::new("/"), directory.map(Path::new), None)
    }

    /// Like `find`, with the attributes `directory` and `version` of a database.
    pub fn of(database: &Database) -> Option<Self> {
        Self::find_below(Path::new("/"), database.attribute("directory").map(Path::new), database.attribute("version"))
    }

    fn find_below(root: &Path, directory: Option<&Path>, version: Option<&str>) -> Option<Self> {
        let mut installed = installed(root);
        installed.retain(|layout| version.is_none_or(|version| version == layout.version.to_string()));
        if let Some(directory) = directory {
            let version = data_version(directory);
            installed.retain(|layout| version.is_none_or(|version| version == layout.version));
            for layout in installed.iter_mut().filter(|layout| layout.data != directory) {
                layout.data = directory.to_owned();
                layout.config = directory.to_owned();
                layout.unit = None;
            }
        } else {
            installed.retain(|layout| layout.config == layout.data || layout.config.ends_with("main"));
        }
        installed.into_iter().max_by_key(|layout| {
            let contents = layout.contents();
            let is_managed = matches!(contents, Contents::Managed { .. });
            (is_managed, contents == Contents::Data, layout.unit.is_some(), layout.version)
        })
    }

    /// What the data folder contains.
    pub fn contents(&self) -> Contents {
        super::contents(&self.data, || is_fresh(&self.data))
    }
}

fn name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

fn installed(root: &Path) -> Vec<Layout> {
    let mut found = Vec::new();
    for folder in entries(&root.join("usr/lib/postgresql")) {
        let Ok(version) = name(&folder).parse::<u32>() else { continue };
        let configs = root.join(format!("etc/postgresql/{version}"));
        let mut instances = entries(&configs);
        instances.retain(|config| name(config) != "main");
        instances.push(configs.join("main"));
        for config in instances {
            let text = std::fs::read_to_string(config.join("postgresql.conf")).ok();
            let unit = text.is_some().then(|| format!("postgresql@{version}-{}.service", name(&config)));
            let data = last_setting(&text.unwrap_or_default(), "data_directory").map(PathBuf::from);
            let data = data.unwrap_or_else(|| root.join(format!("var/lib/postgresql/{version}/{}", name(&config))));
            found.push(Layout { version, bin: folder.join("bin"), data, config, unit });
        }
    }
    let mut add = |version, bin, data: PathBuf, unit| {
        found.push(Layout { version, bin, config: data.clone(), data, unit: Some(unit) });
    };
    for folder in entries(&root.join("usr")) {
        if let Some(version) = name(&folder).strip_prefix("pgsql-").and_then(|version| version.parse::<u32>().ok()) {
            let data = root.join(format!("var/lib/pgsql/{version}/data"));
            add(version, folder.join("bin"), data, format!("postgresql-{version}.service"));
        }
    }
    // This layout has the version in no path. The catalog's source starts with "# PostgreSQL 15".
    let catalog = std::fs::read_to_string(root.join("usr/share/pgsql/postgres.bki")).unwrap_or_default();
    if let Some(version) = catalog.lines().next().and_then(|line| line.strip_prefix("# PostgreSQL ")?.parse().ok()) {
        add(version, root.join("usr/bin"), root.join("var/lib/pgsql/data"), "postgresql.service".to_owned());
    }
    found.retain(|layout| layout.bin.join("postgres").exists());
    found
}

/// The major version of the data in a folder.
pub fn data_version(data: &Path) -> Option<u32> {
    std::fs::read_to_string(data.join("PG_VERSION")).ok()?.trim().parse().ok()
}

/// Whether no user has created a database, a table or a tablespace.
fn is_fresh(data: &Path) -> bool {
    let is_of_user = |path: &PathBuf| {
        let number = name(path).split(['.', '_']).next().and_then(|number| number.parse::<u64>().ok());
        number.is_some_and(|number| number >= FIRST_USER_OID)
    };
    let databases = entries(&data.join("base"));
    data_version(data).is_some()
        && !databases.is_empty()
        && entries(&data.join("pg_tblspc")).is_empty()
        && !databases.iter().any(|database| is_of_user(database) || entries(database).iter().any(is_of_user))
}

/// A line of postgresql.conf as its name in lower case and its value; `None` for a comment.
pub fn setting(line: &str) -> Option<(String, String)> {
    let line = line.trim_start();
    let end = line.find(|letter: char| !letter.is_ascii_alphanumeric() && !"_.".contains(letter))?;
    let (name, rest) = line.split_at(end);
    let rest = rest.trim_start();
    let rest = rest.strip_prefix('=').unwrap_or(rest).trim_start();
    let mut value = String::new();
    if let Some(quoted) = rest.strip_prefix('\'') {
        let mut letters = quoted.chars().peekable();
        while let Some(letter) = letters.next() {
            match letter {
                '\'' if letters.next_if_eq(&'\'').is_none() => break,
                '\\' => value.extend(letters.next()),
                _ => value.push(letter),
            }
        }
    } else {
        value.extend(rest.chars().take_while(|letter| !letter.is_whitespace() && *letter != '#'));
    }
    (!name.is_empty()).then(|| (name.to_ascii_lowercase(), value))
}

/// The value that counts in the text of a postgresql.conf. Included files are not read.
pub fn last_setting(text: &str, name: &str) -> Option<String> {
    text.lines().rev().filter_map(setting).find(|(found, _)| found == name).map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(root: &Path, path: &str, text: &str) {
        let path = root.join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    #[test]
    fn version_with_data_is_preferred_to_a_later_empty_one() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        assert_eq!(Layout::find_below(root, None, None), None);
        for version in [15, 17] {
            put(root, &format!("usr/lib/postgresql/{version}/bin/postgres"), "");
            put(root, &format!("etc/postgresql/{version}/main/postgresql.conf"), "");
            put(root, &format!("var/lib/postgresql/{version}/main/PG_VERSION"), &format!("{version}\n"));
            put(root, &format!("var/lib/postgresql/{version}/main/base/5/13410"), "");
        }
        let found = || Layout::find_below(root, None, None).map(|layout| (layout.contents(), layout.unit.unwrap()));
        assert_eq!(found(), Some((Contents::Fresh, "postgresql@17-main.service".into())));
        put(root, "var/lib/postgresql/15/main/base/5/16388_fsm", "");
        assert_eq!(found(), Some((Contents::Data, "postgresql@15-main.service".into())));
        let elsewhere = Layout::find_below(root, Some(&root.join("srv/db")), None).unwrap();
        assert_eq!((elsewhere.contents(), elsewhere.version, elsewhere.unit), (Contents::Nothing, 17, None));
    }

    #[test]
    fn enterprise_linux_has_its_configuration_in_the_data_folder() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        put(root, "usr/bin/postgres", "");
        put(root, "usr/share/pgsql/postgres.bki", "# PostgreSQL 16\ncreate pg_proc\n");
        let layout = Layout::find_below(root, None, None).unwrap();
        assert_eq!((layout.version, layout.unit.as_deref()), (16, Some("postgresql.service")));
        assert_eq!((&layout.config, &layout.data), (&root.join("var/lib/pgsql/data"), &layout.config));
    }

    #[test]
    fn settings_are_read_as_the_server_reads_them() {
        for (line, expected) in [
            ("Port = 5433 # comment", Some(("port", "5433"))),
            ("  include 'a''s #.conf' # b", Some(("include", "a's #.conf"))),
            ("a.b='c\\'d'", Some(("a.b", "c'd"))),
            ("#port = 1", None),
            ("", None),
        ] {
            assert_eq!(setting(line), expected.map(|(name, value)| (name.to_owned(), value.to_owned())), "{line}");
        }
    }
}
