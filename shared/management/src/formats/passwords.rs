//! The passwords in the settings of a server, so that they can be removed from its output in whatever form it prints
//! them. `quotes` does the opposite: it recognises the form of a message, and needs no settings.

use std::collections::BTreeSet;
use std::fmt;

use super::quotes::{HIDDEN, is_file};

/// Endings of the names of settings with a password.
const LABELS: &str = "pass passphrase passwd password psk pw pwd secret token";
/// The same for settings that may as well name a file.
const LABELS_OF_FILES: &str = "auth credentials key password_file";
/// Beyond this, earlier passwords are dropped.
const PARTS_MAX: usize = 4096;
const SWITCHES: [&str; 7] = ["false", "none", "null", "off", "required", "true", "yes"];
/// Shorter parts of a password would hide numbers and common words.
const PART_MIN: usize = 3;
/// A word of letters and digits with this length counts under any name.
const RANDOM_MIN: usize = 8;
const LINE_MAX: usize = 4096;
const QUOTES: [char; 2] = ['"', '\''];

/// Their runs of letters and digits, which remain when a program splits or escapes a value.
#[derive(Clone, Default)]
pub struct Passwords(BTreeSet<String>);

impl fmt::Debug for Passwords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Passwords(not shown)")
    }
}

fn parts(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric()).filter(|part| part.len() >= PART_MIN)
}

/// Names such as `postgresql15` count too, but not `utf8mb4`.
fn looks_random(part: &&str) -> bool {
    part.len() >= RANDOM_MIN && part.contains(char::is_alphabetic) && part.contains(char::is_numeric)
}

/// The value at the beginning of `rest`, if `name` is that of a password.
fn value<'a>(name: &str, rest: &'a str) -> Option<&'a str> {
    let name = name.to_lowercase();
    let is_among = |labels: &str| labels.split(' ').any(|label| name.ends_with(label));
    let may_be_file = is_among(LABELS_OF_FILES);
    if !may_be_file && !is_among(LABELS) {
        return None;
    }
    let value = rest.trim_start_matches(QUOTES).trim_start_matches([' ', '\t', '=', ':', '>', ',']);
    let is_assigned = rest[..rest.len() - value.len()].contains(['=', ':']);
    let (value, after) = match value.strip_prefix(QUOTES) {
        Some(quoted) => quoted.split_once(&value[..1]).unwrap_or((quoted, "")),
        None => value.split_once(char::is_whitespace).unwrap_or((value, "")),
    };
    // As in `proxy_pass backend` and `unix password sync = yes`.
    let is_other = !is_assigned && (name.ends_with("_pass") || after.starts_with('='));
    if is_other || SWITCHES.contains(&value.trim_end_matches([';', ','])) {
        return None;
    }
    if !is_file(value) {
        return Some(value);
    }
    // A password can look like a path, or stand in the place of one.
    value.rsplit('/').next().filter(|name| !may_be_file || parts(name).all(|part| looks_random(&part)))
}

impl Passwords {
    pub fn in_settings(text: &str) -> Self {
        let mut found = BTreeSet::new();
        for line in text.lines() {
            let line = &line[..line.floor_char_boundary(LINE_MAX)];
            let mut start = 0;
            for (end, mark) in line.match_indices(|letter: char| !letter.is_alphanumeric() && letter != '_') {
                // The end of a path, as of /etc/shop.key, names no setting.
                let ends_path = || line[..end].rsplit([' ', '\t', '=']).next().is_some_and(|it| it.starts_with('/'));
                if "=:\"'".contains(mark) || (" \t".contains(mark) && !ends_path()) {
                    found.extend(value(&line[start..end], &line[end..]).into_iter().flat_map(parts));
                }
                start = end + mark.len();
            }
            for word in line.split([' ', '\t', '=']).filter(|word| !is_file(word)) {
                let login = word.split_once("://").and_then(|(_, rest)| rest.rsplit_once('@')?.0.split_once(':'));
                found.extend(login.into_iter().flat_map(|(_, password)| parts(password)));
                found.extend(parts(word).filter(looks_random));
            }
        }
        Self(found.into_iter().map(str::to_owned).collect())
    }

    pub fn with_earlier(mut self, earlier: Self) -> Self {
        let room = PARTS_MAX.saturating_sub(self.0.len());
        self.0.extend(earlier.0.into_iter().take(room));
        self
    }

    /// Replaces the end of a path if that is a password, as when a server takes one for the name of a file. The folders
    /// stay: a password may be the name of its server.
    pub fn hide_in_path(&self, path: &str) -> String {
        let is_secret = |name: &&str| parts(name).next().is_some() && parts(name).all(|part| self.0.contains(part));
        let bare = path.trim_end_matches(|letter: char| !letter.is_alphanumeric());
        // A file with a line number exists.
        let names = bare.rsplit('/').take_while(|name| !name.contains(':')).take_while(is_secret);
        match names.map(|name| name.len() + 1).sum::<usize>() {
            0 => path.to_owned(),
            length => format!("{}{HIDDEN}{}", &bare[..bare.len() + 1 - length], &path[bare.len()..]),
        }
    }

    /// Replaces each word that has a part of a password.
    pub fn hide(&self, text: &str) -> String {
        let mut shown = String::with_capacity(text.len());
        for piece in text.split_inclusive(char::is_whitespace) {
            let (word, space) = piece.split_at(piece.trim_end().len());
            match parts(word).any(|part| self.0.contains(part)) {
                true if is_file(word) => shown.push_str(&self.hide_in_path(word)),
                true => shown.push_str(HIDDEN),
                false => shown.push_str(word),
            }
            shown.push_str(space);
        }
        shown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_is_hidden_in_any_message() {
        for (setting, printed) in [
            ("DB_PASS=denied", "<denied>"),
            ("requirepass denied", "denied"),
            ("  \"apiKey\": \"open file\",", "file"),
            ("define('DB_PASSWORD', 'large&small');", "large&amp;small"),
            ("stats auth anna:denied", "anna:denied"),
            ("URL=amqp://shop:denied@db/a", "('shop','denied')"),
            ("--password denied --port 80", "denied"),
            ("pasword Zq7planted", "x=Zq7planted"),
            ("password=密码", "密码"),
        ] {
            let hidden = Passwords::in_settings(setting).hide(&format!("shop gave up at {printed}\n port 80"));
            assert_eq!(hidden, "shop gave up at (hidden)\n port 80", "{setting}");
        }
    }

    #[test]
    fn password_is_hidden_in_a_path() {
        for (setting, printed, shown) in [
            ("ssl_password_file denied;", "\"/etc/nginx/denied\"", "\"/etc/nginx/(hidden)\""),
            ("ssl_certificate_key /etc/Zq7planted;", "/etc/Zq7planted:", "/etc/(hidden):"),
            ("include Zq7planted/Zq8planted;", "/etc/a/Zq7planted/Zq8planted", "/etc/a/(hidden)"),
            ("DB_PASS=/var/open.sesame", "/var/open.sesame", "/var/(hidden)"),
            ("password sesame.ini", "sesame.ini", "(hidden)"),
            ("password shop", "/etc/sites/shop:3", "/etc/sites/shop:3"),
            ("key /etc/privkey1.pem", "/etc/privkey1.pem", "/etc/privkey1.pem"),
        ] {
            assert_eq!(Passwords::in_settings(setting).hide(printed), shown, "{setting}");
        }
    }

    #[test]
    fn other_settings_hide_nothing() {
        let settings = "proxy_pass backend;\nkey=/etc/shop/private.key\nunix password sync = yes\nauth = true\n\
                        ExecStart=/usr/sbin/apache2ctl\npassword=redis\npassword-file=login\n\
                        key=/etc/a.key log=/var/log/backend";
        let message = "apache2ctl: backend private sync true login file /etc/redis/redis.conf:3 redis.service:";
        assert_eq!(Passwords::in_settings(settings).hide(message), message);
    }
}
