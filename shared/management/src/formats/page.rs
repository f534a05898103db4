//! The address of a web page as people paste it: a path, or a URL from the browser (RFC 3986).

use model::sentence;
use model::sentence::Sentence;

const BYTES_MAX: usize = 1024;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Page {
    /// `None` for a path.
    pub has_tls: Option<bool>,
    /// A name; not an address.
    pub host: Option<String>,
    pub port: Option<u16>,
    /// With its query, in visible ASCII characters.
    pub path: String,
}

impl Page {
    pub fn parse(text: &str) -> Result<Self, Sentence> {
        let invalid = || sentence!("enter one path such as /health, or one URL such as https://www.example.com/health");
        let text = text.trim_matches(|letter: char| letter.is_whitespace() || "\"'“”‘’<>\u{feff}".contains(letter));
        if text.len() > BYTES_MAX {
            return Err(sentence!("enter an address of at most {count} bytes", count = BYTES_MAX));
        }
        if text.contains(|letter: char| letter.is_whitespace() || letter.is_control()) {
            return Err(invalid());
        }
        // Browsers do not send the fragment.
        let text = text.split('#').next().unwrap_or_default();
        if text.starts_with('/') {
            return Ok(Self { path: encoded(text), ..Self::default() });
        }
        let (scheme, rest) = text.split_once("://").ok_or_else(invalid)?;
        let has_tls = scheme.eq_ignore_ascii_case("https");
        let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if authority.contains('@') {
            return Err(sentence!("a client check cannot log in; enter a page that does not require a password"));
        }
        let (host, port) = match authority.rsplit_once(':').filter(|_| !authority.ends_with(']')) {
            Some((host, port)) => (host, Some(port.parse().ok().filter(|port| *port > 0).ok_or_else(invalid)?)),
            None => (authority, None),
        };
        let is_address = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>().is_ok();
        let is_name = !host.is_empty() && host.chars().all(|it| it.is_ascii_alphanumeric() || ".-_".contains(it));
        if !(has_tls || scheme.eq_ignore_ascii_case("http")) || !(is_address || is_name) {
            return Err(invalid());
        }
        let path = format!("/{}", encoded(path.strip_prefix('/').unwrap_or(path)));
        Ok(Self { has_tls: Some(has_tls), host: (!is_address).then(|| host.to_ascii_lowercase()), port, path })
    }
}

fn encoded(path: &str) -> String {
    let encode = |byte: u8| if byte.is_ascii() { char::from(byte).to_string() } else { format!("%{byte:02X}") };
    path.bytes().map(encode).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pasted_addresses_are_cleaned_or_refused() {
        for (text, expected) in [
            ("“/a.php?next=http://b#top”\r\n", (None, None, None, "/a.php?next=http://b")),
            ("HTTPS://Shop.Example.org/bücher", (Some(true), Some("shop.example.org"), None, "/b%C3%BCcher")),
            ("http://10.0.0.1:8080?a=b@c", (Some(false), None, Some(8080), "/?a=b@c")),
            ("http://[2001:db8::1]", (Some(false), None, None, "/")),
        ] {
            let page = Page::parse(text).unwrap();
            assert_eq!((page.has_tls, page.host.as_deref(), page.port, page.path.as_str()), expected);
        }
        for text in ["health", "/a /b", "ftp://a/", "http://a:secret@b/", "http://a:0/", "http:///", &"/a".repeat(600)]
        {
            assert!(!Page::parse(text).unwrap_err().text().contains("secret"), "{text}");
        }
    }
}
