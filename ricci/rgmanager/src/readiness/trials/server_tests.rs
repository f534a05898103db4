//! The servers that can test their own settings, and how. `real_servers::settings` tries each row with a typo, and
//! `own_tests` those for the units of other distributions.

use std::path::Path;

use machine::systemd::Command;
use model::conf::services::service_files::matches;

use self::Test::{Flag, Line};

#[derive(Clone, Copy)]
enum Test {
    /// The command of the start, with this option.
    Flag(&'static str),
    /// For bash, after `PRELUDE`.
    Line(&'static str),
}

struct Row {
    /// Patterns for the name of the program in `ExecStart=`, or the path of an init script.
    programs: &'static [&'static str],
    /// The server does not start if this fails.
    exact: Option<Test>,
    /// It also finds mistakes with which the server starts, such as a zone that does not load.
    strict: Option<Test>,
}

const fn exact(programs: &'static [&'static str], test: Test) -> Row {
    Row { programs, exact: Some(test), strict: None }
}

const fn strict(programs: &'static [&'static str], test: Test) -> Row {
    Row { programs, exact: None, strict: Some(test) }
}

const ROWS: &[Row] = &[
    exact(&["nginx", "apache2ctl", "apachectl", "apache2", "httpd"], Flag("-t")),
    exact(&["haproxy"], Flag("-c")),
    exact(&["lighttpd"], Flag("-tt")),
    exact(&["dovecot"], Line(r#"c=$(value -c); doveconf ${c:+-c "$c"} -nx >/dev/null"#)),
    // The cache would create a lock in /tmp, and run the code that it preloads.
    exact(&["php-fpm*"], Line(r#""$0" -t -d opcache.enable=0 "$@""#)),
    exact(&["smbd", "nmbd"], Line(r#"s=$(value -s)$(value --configfile); testparm -sl ${s:+"$s"} >/dev/null"#)),
    exact(&["postfix", "postmulti"], Line(POSTFIX)),
    exact(&["pg_ctlcluster"], Line(POSTGRESQL)),
    exact(&["postgres", "postmaster"], Line(r#""$0" -C port "$@" >/dev/null"#)),
    exact(&["dhcpd"], Flag("-t")),
    exact(&["/etc/init.d/isc-dhcp-server"], Line(DHCP)),
    Row { programs: &["named"], exact: Some(Line(BIND)), strict: Some(Line(BIND_WITH_ZONES)) },
    strict(&["unbound"], Line(r#"c=$(value -c); unbound-checkconf ${c:+"$c"}"#)),
    strict(&["squid"], Line(SQUID)),
    strict(&["rsyslogd"], Flag("-N1")),
    strict(&[SLAPD_SCRIPT, "slapd"], Line(SLAPD)),
];

const BIND: &str = r#"t=$(value -t) c=$(value -c); named-checkconf ${t:+-t "$t"} ${c:+"$c"}"#;
/// Very large zones end it with `TOO_SLOW`.
const BIND_WITH_ZONES: &str = r#"t=$(value -t) c=$(value -c)
    timeout 20 named-checkconf -z ${t:+-t "$t"} ${c:+"$c"} | sed '/: loaded serial/d'"#;
/// `postfix check` repairs the queue, and reports only to a terminal or syslog. postmap checks the same values.
const POSTFIX: &str = r#"c=$(value -c) i=$(value -i)
    [ "${i:--}" = - ] || c=$(postmulti -i "$i" -x printenv MAIL_CONFIG) || c=/etc/$i
    postconf ${c:+-c "$c"} -M >/dev/null; postmap ${c:+-c "$c"} -q key static:value >/dev/null"#;
const POSTGRESQL: &str = r#"[[ " $* " =~ \ ([0-9.]+)[-/\ ]([^ ]+) ]] || exit 127; set -- "${BASH_REMATCH[@]}"
    "/usr/lib/postgresql/$2/bin/postgres" -C port -D "/etc/postgresql/$2/$3" >/dev/null"#;
const DHCP: &str = r#". /etc/default/isc-dhcp-server || :; four=$INTERFACESv4$INTERFACES
    [[ -z $four && $INTERFACESv6 ]] || dhcpd -t -4 -cf "${DHCPDv4_CONF:-/etc/dhcp/dhcpd.conf}"
    [[ -z $INTERFACESv6 ]] || dhcpd -t -6 -cf "${DHCPDv6_CONF:-/etc/dhcp/dhcpd6.conf}""#;
const SQUID: &str = r#"f=$(value -f); "$0" -k parse ${f:+-f "$f"} 2>&1 |
    sed -E '/\| (Processing|Startup|Initializing)/d; s/\(([0-9]+)\):/:\1:/'"#;
const SLAPD_SCRIPT: &str = "/etc/init.d/slapd";
/// slaptest writes a file into the folder of each database, and its PID file, so it gets empty folders.
const SLAPD: &str = r#"[ ! -e /etc/default/slapd ] || . /etc/default/slapd
    SLAPD_CONF=${SLAPD_CONF:-$(value -F)$(value -f)}; [ -d "$SLAPD_CONF" ] && kind=-F || kind=-f
    folders=$(grep -rshoP '^(olcDbDirectory:|directory)\s+"?\K[^"\s]+' "${SLAPD_CONF:-/etc/ldap}" /etc/openldap || :)
    unshare --mount sh -c 'for it in $0 /run; do mount -nt tmpfs trial "$it" 2>/dev/null; done
        mkdir /run/slapd /run/openldap; exec "$@"' "$folders" slaptest -u ${SLAPD_CONF:+$kind "$SLAPD_CONF"}"#;

/// `$0` and `$@` are the command of the start, and `value` prints one of its options. Only systemd knows them, because
/// they can come from files with variables. A server in /opt has its own tools.
const PRELUDE: &str = r#"set -eo pipefail; words=("$@"); [[ $0 != /*bin/* ]] || PATH=${0%/*}:${0%/*}/../bin:$PATH
    value() { for word in "${words[@]}"; do
        if [ "$last" = "$1" ]; then found=$word; elif [[ $word = "$1"?* ]]; then found=${word#"$1"}; fi; last=$word
    done; printf %s "${found#=}"; }"#;
/// These arguments of a start would start the server all the same, or hide the message.
const DROPPED: [&str; 3] = ["start", "-k", "-q"];
/// The exit code of the shell if the program of a test is not installed.
pub(super) const NOT_INSTALLED: i32 = 127;
/// That of timeout(1).
pub(super) const TOO_SLOW: i32 = 124;

pub(super) struct ServerTest {
    /// With the variables of the unit.
    pub(super) words: Vec<String>,
    /// The server may start although it fails.
    pub(super) is_strict: bool,
}

/// The known start that a line for the shell stands for. Debian 13 starts slapd so, with the variables of its init
/// script, and Ubuntu dhcpd.
pub(super) fn behind_shell(start: &Command) -> Option<Command> {
    let is_slapd = start.arguments.iter().any(|line| line.contains("/usr/sbin/slapd ") && line.contains("SLAPD_CONF"));
    let slapd = is_slapd.then(|| Command { program: SLAPD_SCRIPT.into(), arguments: Vec::new(), may_fail: false });
    slapd.or_else(|| start.arguments.iter().find_map(|line| dhcpd_in(line)))
}

/// The line sets `CONFIG_FILE`, and sets it again if another file exists.
fn dhcpd_in(line: &str) -> Option<Command> {
    let (preparation, start) = line.split_once("exec dhcpd ")?;
    let mut files = preparation.split([' ', ';']).filter_map(|word| word.strip_prefix("CONFIG_FILE="));
    let usual = files.next()?;
    let file = files.rfind(|file| Path::new(file).is_file()).unwrap_or(usual);
    let family = if start.contains(" -6 ") { "-6" } else { "-4" };
    Some(Command {
        program: "dhcpd".into(),
        arguments: [family, "-cf", file].map(String::from).into(),
        may_fail: false,
    })
}

/// `prefers_strict`: for an edit that is about to be copied.
pub(super) fn find(start: &Command, prefers_strict: bool) -> Option<ServerTest> {
    let path = start.program.as_str();
    // An init script has the name of its server, but not its options.
    let name = if path.contains("/init.d/") { path } else { path.rsplit('/').next()? };
    let row = ROWS.iter().find(|row| row.programs.iter().any(|pattern| matches(pattern, name)))?;
    let strict = row.strict.filter(|_| prefers_strict || row.exact.is_none());
    let mut words = match strict.or(row.exact)? {
        Flag(option) => vec![path.into(), option.into()],
        Line(line) => vec!["bash".into(), "-c".into(), format!("{PRELUDE}\n{line}").replace('$', "$$"), path.into()],
    };
    words.extend(start.arguments.iter().filter(|word| !DROPPED.contains(&word.as_str())).cloned());
    Some(ServerTest { words, is_strict: strict.is_some() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_of_the_start_are_found_in_each_form() {
        let line = format!(r#"{PRELUDE}; echo "$(value -c),$(value -t),$(value --file),$(value -s)""#);
        let words = ["-c", &line, "named", "-f", "-c", "/a b", "-t/jail", "--file=/c"];
        assert_eq!(std::process::Command::new("bash").args(words).output().unwrap().stdout, b"/a b,/jail,/c,\n");
    }

    #[test]
    fn init_script_never_gets_the_options_of_its_server() {
        let start = |program: &str| Command { program: program.into(), arguments: Vec::new(), may_fail: false };
        assert!(find(&start("/etc/init.d/nginx"), false).is_none() && find(&start("/opt/nginx"), false).is_some());
    }
}
