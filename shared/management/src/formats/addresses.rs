//! Addresses as people paste them: with a netmask, full-width or invisible characters, or stray blanks. The console's
//! forms and the arguments of `ccs` are converted here before they are validated. cluster.conf is never converted.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use model::conf::check::is_invisible;
use model::conf::finding::short;
use model::sentence;
use model::sentence::Sentence;

/// The options and attributes that hold addresses, networks or host names.
const OPTIONS: [&str; 16] = [
    "addr",
    "address",
    "altname",
    "clients",
    "gateway",
    "host",
    "hostname",
    "ip",
    "ipaddr",
    "nodes",
    "portal",
    "read_address",
    "server",
    "servers",
    "target",
    "witness",
];
const QUOTES: [char; 7] = ['"', '\'', '`', '“', '”', '‘', '’'];
/// A blank beside one of these is not a separator.
const PUNCTUATION: [char; 3] = ['.', ':', '/'];

pub fn is_address_option(name: &str) -> bool {
    OPTIONS.contains(&name)
}

/// The value of an address option in its plain form. Agents use the same names for other things, so a value that does
/// not turn into addresses or host names stays as it is.
pub fn convert(option: &str, text: &str) -> String {
    let plain: String = text.chars().filter_map(plain_character).collect();
    // NFS accepts both forms, and existing resources are found by the text of their target.
    let keeps_netmask = option == "target";
    let mut parts = Vec::new();
    for part in plain.split(',') {
        let gap = if !parts.is_empty() && part.starts_with(' ') { " " } else { "" };
        let part = part.trim().trim_matches(QUOTES).trim();
        let words = if keeps_netmask { joined_words(part) } else { with_prefix_lengths(joined_words(part)) };
        match words.iter().all(|word| is_address(word.trim_end_matches(';'))) {
            true => parts.push(format!("{gap}{}", words.join(" "))),
            false if part.chars().all(|letter| letter.is_ascii_alphanumeric() || ".-_:".contains(letter)) => {
                parts.push(format!("{gap}{part}"));
            }
            false => return text.to_owned(),
        }
    }
    parts.join(",")
}

/// The error for an address with a character that has no ASCII form. `None` also for text that resembles no address.
pub fn foreign_character(text: &str) -> Option<Sentence> {
    let plain: String = text.chars().filter_map(plain_character).collect();
    let is_usual =
        |letter: char| letter.is_ascii_hexdigit() || PUNCTUATION.contains(&letter) || " ,;[]".contains(letter);
    let resembles_address = !plain.starts_with('/')
        && plain.matches(['.', ':']).count() >= 2
        && plain.chars().filter(char::is_ascii).all(is_usual);
    let character = plain.chars().find(|letter| !letter.is_ascii()).filter(|_| resembles_address)?;
    Some(with_character(text, character))
}

/// Why this is not an IP address with an optional prefix length.
pub fn fault(text: &str) -> Option<Sentence> {
    if is_network(text) {
        return None;
    }
    let digits = if text.contains(':') { 16 } else { 10 };
    let strays = Vec::from_iter(text.chars().filter(|it| !it.is_digit(digits) && !PUNCTUATION.contains(it)));
    let stray = strays.iter().find(|it| !it.is_ascii() || (strays.len() == 1 && it.is_ascii_graphic()));
    Some(match (stray, text.split_once('/')) {
        (Some(character), _) => foreign_character(text).unwrap_or_else(|| with_character(text, *character)),
        (None, Some((address, rest))) if address.parse::<IpAddr>().is_ok() => {
            sentence!("{rest} is not a valid prefix length or netmask; example: 192.0.2.10/24", rest = short(rest))
        }
        (None, _) => sentence!("{text} is not a valid IP address; example: 192.0.2.10/24", text = short(text)),
    })
}

fn with_character(text: &str, character: char) -> Sentence {
    let code = format!("U+{:04X}", u32::from(character));
    let character = character.escape_debug().to_string();
    let text = short(text);
    sentence!("{text} contains “{character}” ({code}), which cannot be part of an address", text, character, code)
}

/// `None` for an invisible character.
fn plain_character(letter: char) -> Option<char> {
    match letter {
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(letter) - 0xfee0),
        '\u{3002}' | '\u{ff61}' => Some('.'),
        '\u{3001}' => Some(','),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => Some('-'),
        _ if letter.is_whitespace() => Some(' '),
        _ if is_invisible(letter) => None,
        _ => Some(letter),
    }
}

/// A blank between digits is never removed: `10.0.0.1 24` must not become `10.0.0.124`.
fn joined_words(text: &str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        let continues = |last: &str| {
            // A port or a prefix length would become a part of it: `fd00::1 :80` is not `fd00::1:80`.
            let is_complete = last.parse::<Ipv6Addr>().is_ok() && !word.starts_with('/');
            let has_punctuation = last.ends_with(PUNCTUATION) || word.starts_with(PUNCTUATION);
            has_punctuation && !is_complete && !(is_address(word) && is_address(last))
        };
        match words.last_mut() {
            Some(last) if continues(last) => last.push_str(word),
            _ => words.push(word.to_owned()),
        }
    }
    words
}

/// A netmask follows its address after a slash, a blank, or the word that ifconfig prints.
fn with_prefix_lengths(words: Vec<String>) -> Vec<String> {
    let mut converted: Vec<String> = Vec::new();
    let mut words = words.into_iter().peekable();
    while let Some(word) = words.next() {
        let is_label = ["netmask", "mask"].contains(&word.to_ascii_lowercase().as_str());
        let mask = if is_label { words.peek().and_then(|next| prefix_length(next)) } else { prefix_length(&word) };
        let address = converted.last_mut().filter(|last| last.parse::<Ipv4Addr>().is_ok());
        if let Some((address, bits)) = address.zip(mask) {
            *address = format!("{address}/{bits}");
            words.next_if(|_| is_label);
            continue;
        }
        let parts = word.split_once('/').filter(|(address, _)| address.parse::<Ipv4Addr>().is_ok());
        let with_length = parts.and_then(|(address, mask)| Some(format!("{address}/{}", prefix_length(mask)?)));
        converted.push(with_length.unwrap_or(word));
    }
    converted
}

/// Masks below /8 are also addresses of machines.
fn prefix_length(mask: &str) -> Option<u32> {
    let mask = mask.parse::<Ipv4Addr>().ok()?.to_bits();
    Some(mask.leading_ones()).filter(|bits| *bits >= 8 && mask.count_ones() == *bits)
}

fn is_network(text: &str) -> bool {
    model::agents::mapping::split_address(text).is_ok()
}

fn is_address(word: &str) -> bool {
    let has_netmask = word
        .split_once('/')
        .is_some_and(|(address, mask)| address.parse::<Ipv4Addr>().is_ok() && prefix_length(mask).is_some());
    is_network(word) || has_netmask || word.parse::<SocketAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pasted_addresses_become_plain() {
        for (pasted, plain) in [
            ("10。77。0。112", "10.77.0.112"),
            ("１０．７７．０．１１２／２４", "10.77.0.112/24"),
            ("2001：db8：：1 / 64", "2001:db8::1/64"),
            ("\u{feff}10.77.0.112\u{200b}\u{a0}", "10.77.0.112"),
            ("“10.77. 0.112”", "10.77.0.112"),
            ("10.77.0.112/255.255.255.0", "10.77.0.112/24"),
            ("10.77.0.112 / 255.255.254.0", "10.77.0.112/23"),
            ("10.77.0.112 255.255.0.0", "10.77.0.112/16"),
            ("10.77.0.112  netmask 255.255.255.128", "10.77.0.112/25"),
            ("10.0.0.0/255.0.0.0， fd00::/8", "10.0.0.0/8, fd00::/8"),
            ("10.0.0.1 ： 80\r\n10.0.0.2", "10.0.0.1:80 10.0.0.2"),
            ("fd00:: ::1", "fd00:: ::1"),
            ("ｂｍｃ‐1。example。com", "bmc-1.example.com"),
        ] {
            assert_eq!(convert("address", pasted), plain);
            assert_eq!(convert("address", plain), plain);
        }
    }

    #[test]
    fn nothing_is_guessed() {
        for text in [
            "10.0.0.1, 10.0.0.1x",
            "10.0.0.1 24",
            "2001:db8:: 64",
            "fd00::1 : 80",
            "fd00::1 :80",
            "10.0.0.1/255.0.255.0",
            "10.0.0.1 192.0.0.0",
            "/srv/数据（旧）",
            "*.example.com",
            "",
        ] {
            assert_eq!(convert("address", text), text);
            assert_eq!(foreign_character(text), None);
        }
        assert_eq!(convert("target", "10。0。0。0/255.0.0.0"), "10.0.0.0/255.0.0.0");
    }

    #[test]
    fn errors_name_the_character() {
        for (text, error) in [
            ("10.0.0.1о", "10.0.0.1о contains “о” (U+043E), which cannot be part of an address"),
            ("10。0。0。①", "10。0。0。① contains “①” (U+2460), which cannot be part of an address"),
            ("10.0.O.1", "10.0.O.1 contains “O” (U+004F), which cannot be part of an address"),
            ("10.0.0.300", "10.0.0.300 is not a valid IP address; example: 192.0.2.10/24"),
            ("10.0.0.1/255.0.255.0", "255.0.255.0 is not a valid prefix length or netmask; example: 192.0.2.10/24"),
        ] {
            assert_eq!(fault(text).unwrap().text(), error);
        }
        assert_eq!(fault("fd00::1/64"), None);
    }
}
