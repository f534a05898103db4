//! Finds the passwords in the settings of servers, before their output leaves the node. It reads what a unit or an agent
//! names, and what has the name of the server in /etc. Another process reads the files, because a disk may hang.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use machine::systemd::{self, Bus, Launch};
use management::formats::passwords::Passwords;

/// Arguments: paths. Prints the small text files, without comments and programs. Only folders of /etc are searched.
const READ: &str = r#"for path; do
    case $path in /etc/?*) [ -e "$path" ];; *) [ -f "$path" ];; esac && set -- "$@" "$path"; shift
done
[ $# = 0 ] || find -L "$@" -maxdepth 4 -type f -size -256k ! -name '*.pem' ! -name '*.crt' ! -name '*magic' \
    ! -name '*.log' ! -path '*bin/*' -exec grep -IhvE '^\s*([#;]|//|$)' {} +"#;

/// Where the settings of some servers are.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Settings {
    units: Vec<String>,
    /// Of servers.
    names: Vec<String>,
    /// Variables and command lines.
    lines: Vec<String>,
    paths: Vec<String>,
}

impl Settings {
    pub fn of_units(units: Vec<String>) -> Self {
        Self { names: units.clone(), units, ..Self::default() }
    }

    pub fn of_script(path: String) -> Self {
        Self { units: systemd::unit_of_script(&path).into_iter().collect(), names: vec![path], ..Self::default() }
    }

    /// Each of its `parameters` may be a path.
    pub fn of_agent(kind: String, parameters: Vec<String>) -> Self {
        Self { names: vec![kind], paths: parameters, ..Self::default() }
    }

    fn add(&mut self, launch: Launch) {
        self.paths.extend(launch.environment_files.into_iter().map(|(path, _)| path));
        self.paths.extend(launch.directory.map(|(path, _)| format!("{path}/.env")));
        self.lines.extend(launch.environment);
        self.lines.extend(launch.before.iter().chain(&launch.start).map(|command| command.arguments.join(" ")));
    }

    /// Those that can be read within `limit`.
    pub async fn passwords(self, limit: Duration) -> Passwords {
        Box::pin(self.search(limit)).await.unwrap_or_else(|some| some)
    }

    /// `Err`: without those in files, which cannot be read in time.
    pub async fn search(mut self, limit: Duration) -> Result<Passwords, Passwords> {
        let begun = Instant::now();
        let end = begun + limit / 2;
        let mut bus = Bus::default();
        for unit in if systemd::is_running() { std::mem::take(&mut self.units) } else { Vec::new() } {
            match tokio::time::timeout_at(end.into(), Box::pin(bus.launch(&unit))).await {
                Ok(launch) => self.add(launch.unwrap_or_default()),
                Err(_) => break,
            }
        }
        for name in self.names.iter().filter_map(|name| name.rsplit('/').next()?.split(['.', '@']).next()) {
            let paths = ["/etc/*", "/etc/*.conf", "/etc/default/*", "/etc/sysconfig/*"];
            self.paths.extend(paths.map(|path| path.replace('*', name)));
        }
        let mut text = self.lines.join("\n");
        let named = text.split([' ', '\n', '=']).chain(self.paths.iter().map(String::as_str));
        let paths: BTreeSet<&str> = named.filter(|path| path.starts_with('/')).collect();
        if !paths.is_empty() {
            let arguments: Vec<&str> = ["-c", READ, "sh"].into_iter().chain(paths).collect();
            match machine::process::capture("sh", &arguments, limit.saturating_sub(begun.elapsed())).await {
                Ok(ended) => text = format!("{text}\n{}", ended.stdout),
                Err(error) => {
                    tracing::warn!("cannot search settings for passwords: {}", model::chain(&error));
                    return Err(Passwords::in_settings(&text));
                }
            }
        }
        Ok(machine::atomic_files::off_loop(move || Passwords::in_settings(&text)).await)
    }
}
