//! The files that a resource names, directly or in its settings. The owner, on which the service works, reports those
//! that it has, and a standby must have them too.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use model::sentence;
use model::status::CheckCode;
use serde::{Deserialize, Serialize};

use super::as_user::shell;
use super::programs::is_installed;
use super::{Role, Step, backends};

/// What one resource uses on its owner.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Inputs {
    /// Each path with its letters from `INSPECT`. One that ends with a slash is a folder that the server may create.
    files: BTreeMap<String, String>,
    /// The owner could not list all of them.
    is_partial: bool,
    /// Under the name `backends`, older members send a list that can contain parts of passwords.
    #[serde(rename = "hosts")]
    backends: BTreeSet<String>,
}

/// The variable with which an instance of Apache selects its settings on Debian.
const APACHE_FOLDER: &str = "APACHE_CONFDIR=";
/// Includes are followed this deep.
const DEPTH: usize = 3;
const PATHS_MAX: usize = 256;
/// For the paths of one resource, which go to all members.
const BYTES_MAX: usize = 6000;
/// Beside the folders for installed files.
const CONTENT: [&str; 3] = ["/home", "/srv", "/var/www"];
/// A server creates its files there, but not their folders.
const STATE: [&str; 4] = ["/var/cache", "/var/lib", "/var/log", "/var/spool"];
/// Endings of the files that a server writes, wherever they are.
const OUTPUT: [&str; 10] = [".log", "_log", "-log", "/log", ".pid", ".sock", ".lock", ".out", ".db", ".sqlite"];
/// They start as root, and read the content as another user.
const WEB_SERVERS: [&str; 4] = ["nginx", "apache2ctl", "apachectl", "httpd"];
/// The settings that servers read unless their command line names others.
const DEFAULTS: [(&[&str], &[&str]); 4] = [
    (&["nginx"], &["/etc/nginx/nginx.conf"]),
    (
        &["apache2ctl", "apachectl", "httpd"],
        &[
            "/etc/apache2/*.conf",
            "/etc/apache2/*-enabled/*.conf",
            "/etc/apache2/*-enabled/*.load",
            "/etc/httpd/conf/httpd.conf",
            "/etc/httpd/conf.d/*.conf",
        ],
    ),
    (&["mariadbd", "mysqld"], &["/etc/mysql/*conf.d/*.cnf", "/etc/my.cnf", "/etc/my.cnf.d/*.cnf"]),
    (&["smbd"], &["/etc/samba/smb.conf"]),
];

/// Arguments: patterns. Prints the lines of these text files, without comments.
const READ: &str = r"IFS=; grep -IhsvE -d skip -D skip -m 3000 '^\s*([#;]|//|$)' -- $@";
/// Arguments: patterns. Prints letters and the path of each match. `r`, `w`, `s`: as for `test`; `x`: an executable
/// program; `f`: a folder with room; `v`: not an expired certificate; `p`: content that a web server's workers can read.
const INSPECT: &str = r#"IFS=; for path in $@; do
    if [ -d "$path" ]; then set r w; open=x; elif [ -e "$path" ]; then set r s; open=r; else continue; fi
    for right; do [ -$right "$path" ] && printf $right; done
    [ -f "$path" ] && [ -x "$path" ] && case $(head -c4 "$path") in ?!*|?ELF|'') printf x; esac
    case $path in
    *.pem|*.crt) [ "$(openssl x509 -noout -checkend 0 -in "$path")" = 'Certificate will expire' ] || printf v;;
    /home/*|/srv/*|/var/www/*) for user in www-data nginx apache; do
        setpriv --reuid=$user --regid=$user --init-groups test -$open "$path" && printf p && break; done;;
    /var/*) [ -w "$path" ] && case $(stat -fc %a/%b "$path") in 0/[1-9]*) ;; *) printf f; esac;;
    esac; printf ' %s\n' "$path"
done 2>/dev/null"#;

/// The absolute paths and patterns in a line, except those with variables.
fn paths(line: &str) -> impl Iterator<Item = &str> {
    let is_plain = |letter: char| letter.is_alphanumeric() || "/._-+@*".contains(letter);
    let words = line.split(|letter: char| letter.is_whitespace() || "\"'=:;,()<>[]".contains(letter));
    words
        .filter(move |word| word.starts_with('/') && !word.starts_with("//") && word.chars().all(is_plain))
        .map(|word| word.trim_end_matches('/'))
}

/// What has to exist before the start, if a resource names this path.
fn needed(path: &str) -> Vec<String> {
    let is_below = |folders: &[&str]| folders.iter().any(|folder| Path::new(path).starts_with(folder));
    let is_output = OUTPUT.iter().any(|ending| path.ends_with(ending));
    let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
    match (is_installed(path), is_below(&CONTENT), is_below(&STATE)) {
        (false, false, false) => Vec::new(),
        _ if is_output => vec![parent.to_owned()],
        (_, _, true) => vec![parent.to_owned(), format!("{path}/")],
        // It may be the document root of a web server.
        (_, true, _) => vec![path.to_owned(), format!("{path}/index.*")],
        _ => vec![path.to_owned()],
    }
}

/// What the lines of settings or scripts need, and the files that they include. A script does not need what it creates.
pub(super) fn named(text: &str) -> (BTreeSet<String>, Vec<String>) {
    let lines = || text.lines().map(|line| line.split(" #").next().unwrap_or_default().trim());
    let creates = |line: &&str| {
        line.split_whitespace().any(|word| ["mkdir", "install", "touch", "mount", "ln", "cp", "rm"].contains(&word))
    };
    let redirected = lines().filter_map(|line| Some(line.split_once('>')?.1));
    let created = Vec::from_iter(lines().filter(creates).chain(redirected).flat_map(paths).take(PATHS_MAX));
    let is_created = |path: &str| created.iter().any(|it| !it.is_empty() && Path::new(path).starts_with(it));
    let includes = |line: &&str| ["include", "source ", ". "].iter().any(|word| line.to_lowercase().starts_with(word));
    (
        lines().flat_map(paths).filter(|path| !is_created(path)).flat_map(needed).take(PATHS_MAX).collect(),
        lines().filter(includes).flat_map(paths).map(str::to_owned).take(PATHS_MAX).collect(),
    )
}

fn rights(listed: &str) -> impl Iterator<Item = (&str, &str)> {
    listed.lines().filter_map(|line| line.split_once(' ')).map(|(rights, path)| (path, rights))
}

impl Step<'_> {
    /// `words`: the command line of the resource, and whatever else may name files.
    pub(super) async fn inputs(&mut self, unit: &str, user: Option<&[String; 2]>, words: &[&str]) {
        // Its unit starts the server through a shell.
        let words = if unit == "mariadb.service" && words.first() == Some(&"/bin/sh") { &["mariadbd"] } else { words };
        let Role::Standby(needs) = &self.trial.role else {
            self.inputs.is_partial |= self.collect_inputs(user, words).await.is_none();
            return;
        };
        let Some(wanted) = needs.inputs.get(&self.resource) else { return };
        if self.compare_inputs(unit, user, wanted).await.is_none() || wanted.is_partial {
            let text =
                sentence!("some files that {unit} refers to, because they are too many or cannot be listed", unit);
            self.skip(CheckCode::Input, text);
        }
    }

    /// `None`: they cannot be listed.
    async fn compare_inputs(&mut self, unit: &str, user: Option<&[String; 2]>, wanted: &Inputs) -> Option<()> {
        let listed = shell(user, INSPECT, wanted.files.keys().collect()).await?;
        let here = BTreeMap::from_iter(rights(&listed));
        for (path, rights) in &wanted.files {
            if path.ends_with('/') && !here.contains_key(path.as_str()) {
                continue;
            }
            // The synchronization brings it, or has its own alarm.
            if self.trial.service.files.covers(path) && !here.contains_key(path.as_str()) {
                continue;
            }
            let lacks = |right| rights.contains(right) && here.get(path.as_str()).is_none_or(|it| !it.contains(right));
            let text = match ['r', 'p', 'w', 's', 'x', 'f', 'v'].into_iter().find(|right| lacks(*right)) {
                None => continue,
                Some('r' | 'p') => sentence!("the user of {unit} cannot read {path}", unit, path),
                Some('w') => sentence!("the user of {unit} cannot write to {path}", unit, path),
                Some('x') => sentence!("{path} is not executable", path),
                Some('f') => sentence!("{path} is full or read-only", path),
                Some('v') => sentence!("the certificate {path} has expired", path),
                Some(_) => sentence!("{path} is empty, unlike on the owner", path),
            };
            if self.file(path, CheckCode::Input).await && !self.may_be_provided(path).await {
                self.find(if lacks('v') { CheckCode::Condition } else { CheckCode::Input }, text);
            }
        }
        for host in wanted.backends.difference(&backends::routed(&wanted.backends).await?) {
            let text = sentence!("{host} does not resolve or has no route, unlike on the owner", host);
            // An earlier resource may add the route.
            if self.is_preceded {
                self.skip_provided(CheckCode::Input, host)
            } else {
                self.find(CheckCode::Input, text)
            }
        }
        Some(())
    }

    /// `None`: they cannot be listed.
    async fn collect_inputs(&mut self, user: Option<&[String; 2]>, words: &[&str]) -> Option<()> {
        let program = words.first()?.rsplit('/').next()?;
        let line = words.join(" ");
        let has_own = words.iter().any(|word| ["-c", "-f", "-s"].contains(word) || word.starts_with("--defaults-file"));
        let defaults = DEFAULTS.iter().filter(|(names, _)| names.contains(&program) && !has_own).flat_map(|it| it.1);
        let mut all = named(&line).0;
        let apache = words.iter().flat_map(|it| it.split(' ')).find_map(|it| it.strip_prefix(APACHE_FOLDER));
        all.extend(defaults.map(|path| path.replace("/etc/apache2", apache.unwrap_or("/etc/apache2"))));
        // The scripts of packages name many files that they can do without.
        let is_packaged = |path: &str| ["/usr/bin/", "/usr/sbin/", "/bin/"].iter().any(|it| path.starts_with(it));
        let mut unread = Vec::from_iter(all.iter().filter(|it| !is_packaged(it) && !it.ends_with("/index.*")).cloned());
        let mut read = BTreeSet::new();
        for _ in 0..DEPTH {
            let (needed, included) = named(&shell(user, READ, unread.iter().collect()).await?);
            all.extend(needed);
            read.extend(std::mem::replace(&mut unread, included));
        }
        all.retain(|path| !self.is_stored(path));
        let listed = shell(user, INSPECT, all.iter().collect()).await?;
        let mut bytes = 0;
        for (path, rights) in rights(&listed).filter(|(path, _)| !path.contains(['*', '?', '[', '\\'])) {
            // Such as index.html.bak.
            let is_leftover =
                path.rsplit_once("/index.").is_some_and(|(_, ending)| !["html", "htm", "php"].contains(&ending));
            bytes += path.len();
            if bytes <= BYTES_MAX && (!is_leftover || all.contains(path)) {
                let letters = rights.chars().filter(|letter| *letter != 'p' || WEB_SERVERS.contains(&program));
                self.inputs.files.insert(path.to_owned(), letters.collect());
            }
        }
        read.retain(|path| !self.is_stored(path));
        self.inputs.is_partial |= bytes > BYTES_MAX;
        let mut hosts = backends::named(&shell(user, backends::SETTINGS, read.iter().collect()).await?);
        hosts.retain(|host| !self.trial.is_node(host));
        self.inputs.backends = backends::routed(&hosts).await?;
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_need_their_files_but_not_what_the_server_creates() {
        for (text, expected) in [
            ("ssl_certificate \"/etc/ssl/a.pem\"; # was /etc/ssl/b.pem\r", &["/etc/ssl/a.pem"][..]),
            ("root /var/www/shop/;", &["/var/www/shop", "/var/www/shop/index.*"]),
            ("root /var/www/blog;", &["/var/www/blog", "/var/www/blog/index.*"]),
            ("log=/opt/a/logs/error.log\ndata: /var/lib/a/rows", &["/opt/a/logs", "/var/lib/a", "/var/lib/a/rows/"]),
            ("pid /run/a.pid; location /api { proxy_pass http://usr/etc; root /srv/$host; }", &[]),
            ("mkdir -p /opt/a/tmp\n/opt/a/run --tmp /opt/a/tmp/x >/opt/a/said", &["/opt/a/run"]),
        ] {
            assert_eq!(Vec::from_iter(named(text).0), expected, "{text}");
        }
        assert_eq!(named("\tInclude /etc/a/*.conf\nkey /etc/b\n. /etc/c").1, ["/etc/a/*.conf", "/etc/c"]);
    }
}
