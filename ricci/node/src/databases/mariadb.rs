//! Where MariaDB is installed on this node, what its option files say, and what its data folder contains.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::{Contents, entries};

/// The oldest release that the driver was written for.
pub const VERSION_MIN: (u32, u32) = (10, 11);

/// The condition on `mysql.global_priv` for accounts that admit clients of other machines without a password.
pub const PASSWORDLESS: &str = "Host NOT IN ('', 'localhost', '127.0.0.1', '::1', @@hostname) \
    AND IFNULL(JSON_VALUE(Priv, '$.plugin'), '') IN ('', 'mysql_native_password', 'mysql_old_password') \
    AND IFNULL(JSON_VALUE(Priv, '$.authentication_string'), '') = '' \
    AND IFNULL(JSON_VALUE(Priv, '$.account_locked'), '0') NOT IN ('1', 'true')";

/// The option that makes a server run scheduled events.
pub const EVENT_SCHEDULER: &str = "event_scheduler";

/// The groups that the server reads. Those for one version, such as `[mariadb-10.11]`, count for every version here.
const GROUPS: [&str; 5] = ["mysqld", "server", "mariadb", "mariadbd", "client-server"];
/// Option files may include each other.
const FILES_MAX: usize = 200;

/// The installed server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layout {
    /// The program `mariadbd`.
    pub server: PathBuf,
    pub data: PathBuf,
    pub socket: PathBuf,
    /// The distribution's unit for this data; `None` for a folder that it does not know.
    pub unit: Option<String>,
    /// The options of the server in the files of this node, by `option_name`.
    pub options: BTreeMap<String, String>,
}

impl Layout {
    /// The server for the data in `directory`, or for the folder of its option files. `None`: it is not installed.
    pub fn find(directory: Option<&str>) -> Option<Self> {
        Self::find_below(Path::new("/"), directory.map(Path::new))
    }

    fn find_below(root: &Path, directory: Option<&Path>) -> Option<Self> {
        let programs = ["usr/sbin/mariadbd", "usr/libexec/mariadbd"].map(|program| root.join(program));
        let server = programs.into_iter().find(|program| program.exists())?;
        let mut options = BTreeMap::new();
        let mut files = 0;
        for file in ["etc/my.cnf", "etc/mysql/my.cnf"] {
            read_options(&root.join(file), &mut options, &mut files);
        }
        let usual = options.get("datadir").map_or_else(|| root.join("var/lib/mysql"), PathBuf::from);
        let data: PathBuf = directory.unwrap_or(&usual).components().collect();
        let unit = (data == usual).then(|| "mariadb.service".to_owned());
        let socket =
            options.get("socket").filter(|_| unit.is_some()).map_or_else(|| data.join("mysql.sock"), PathBuf::from);
        Some(Self { server, data, socket, unit, options })
    }

    /// What the data folder contains.
    pub fn contents(&self) -> Contents {
        super::contents(&self.data, || is_fresh(&self.data))
    }
}

/// Whether a folder contains the system tables of a server.
pub fn has_data(data: &Path) -> bool {
    data.join("mysql/db.frm").exists()
}

/// Whether these options turn the event scheduler on.
pub fn runs_events(options: &BTreeMap<String, String>) -> bool {
    options.get(EVENT_SCHEDULER).is_some_and(|value| ["on", "1", "true"].contains(&value.to_lowercase().as_str()))
}

/// Whether no user has created a database.
fn is_fresh(data: &Path) -> bool {
    let is_supplied = |folder: &PathBuf| match folder.file_name().and_then(|name| name.to_str()) {
        Some("mysql" | "performance_schema" | "sys") => true,
        Some("test") => entries(folder).iter().all(|file| file.ends_with("db.opt")),
        _ => false,
    };
    has_data(data) && entries(data).iter().filter(|path| path.is_dir()).all(is_supplied)
}

/// The name of an option as that of its variable: `loose-Max-Connections` is `max_connections`.
pub fn option_name(name: &str) -> String {
    let name = name.trim().to_ascii_lowercase().replace('-', "_");
    name.strip_prefix("loose_").unwrap_or(&name).to_owned()
}

fn read_options(file: &Path, options: &mut BTreeMap<String, String>, files: &mut usize) {
    *files += 1;
    if *files > FILES_MAX {
        return;
    }
    let bytes = std::fs::read(file).unwrap_or_default();
    let mut counts = false;
    for line in String::from_utf8_lossy(&bytes).lines().map(str::trim) {
        if let Some(folder) = line.strip_prefix("!includedir") {
            let mut included = entries(Path::new(folder.trim()));
            included.retain(|file| file.extension().is_some_and(|extension| extension == "cnf"));
            included.iter().for_each(|file| read_options(file, options, files));
        } else if let Some(included) = line.strip_prefix("!include") {
            read_options(Path::new(included.trim()), options, files);
        } else if let Some((group, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            let bare = group.trim().trim_end_matches(|letter: char| letter.is_ascii_digit() || "-.".contains(letter));
            counts = GROUPS.contains(&bare.to_ascii_lowercase().as_str());
        } else if counts {
            options.extend(option(line));
        }
    }
}

/// A line of an option file as its name and its value; `None` for a comment.
pub fn option(line: &str) -> Option<(String, String)> {
    let end = line.find(['=', '#']).unwrap_or(line.len());
    let (name, rest) = line.split_at(end);
    let value = rest.strip_prefix('=').unwrap_or("1").trim();
    let value = match value.chars().next() {
        Some(quote @ ('"' | '\'')) => value[1..].split(quote).next(),
        _ => value.split('#').next().map(str::trim_end),
    };
    let name = option_name(name);
    (!name.is_empty() && !name.starts_with(';')).then(|| (name, value.unwrap_or_default().to_owned()))
}

/// The release in the output of `mariadbd --version`.
pub fn version(output: &str) -> Option<(u32, u32)> {
    let mut numbers = output.split_once(" Ver ")?.1.split('.').map(str::parse::<u32>);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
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
    fn last_option_of_the_server_counts_and_a_circle_of_files_ends() {
        let folder = tempfile::tempdir().unwrap();
        let (root, shown) = (folder.path(), folder.path().display());
        assert_eq!(Layout::find_below(root, None), None);
        put(root, "usr/libexec/mariadbd", "");
        put(root, "etc/my.cnf", &format!("[mysqld]\nport = 1\ndatadir=/a/\n!includedir {shown}/etc/my.cnf.d\n"));
        put(root, "etc/my.cnf.d/a.cnf", "[mariadb-10.11]\nPort = 2 # two\nloose-skip-x\n[client]\nport=3\n");
        put(root, "etc/my.cnf.d/b.cnf", &format!("!include {shown}/etc/my.cnf.d/b.cnf\n[server]\nsocket='/s#1'"));
        let layout = Layout::find_below(root, Some(Path::new("/a"))).unwrap();
        assert_eq!((&*layout.options["port"], &*layout.options["skip_x"]), ("2", "1"));
        assert_eq!((layout.socket.to_str(), layout.unit.as_deref()), (Some("/s#1"), Some("mariadb.service")));
        let elsewhere = Layout::find_below(root, Some(Path::new("/b"))).unwrap();
        assert_eq!((elsewhere.socket.to_str(), elsewhere.unit), (Some("/b/mysql.sock"), None));
    }

    #[test]
    fn server_with_a_table_of_a_user_is_not_fresh() {
        let folder = tempfile::tempdir().unwrap();
        assert!(!is_fresh(folder.path()));
        put(folder.path(), "mysql/db.frm", "");
        put(folder.path(), "test/db.opt", "");
        assert!(is_fresh(folder.path()));
        put(folder.path(), "test/orders.frm", "");
        assert!(!is_fresh(folder.path()));
    }

    #[test]
    fn release_is_read_from_the_version_line() {
        assert_eq!(version("/usr/sbin/mariadbd  Ver 10.11.19-MariaDB-0+deb12u1 for debian-linux-gnu"), Some((10, 11)));
        assert_eq!(version("mariadbd: not found"), None);
    }
}
