//! Text edits that preserve all other lines.

use super::lines::{Kind, Line, lines, name_and_value};
use super::{RealServer, is_quoted, parse, tolerates, wants_quotes, weight_in};

/// A change to a real server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// With 0, the server gets no new connections, and existing ones continue.
    Weight(u32),
    /// Removes the server from the load balancer by commenting out its line.
    TakeOut,
    PutBack,
}

/// Applies a change to a server. `None` if the line has no real server or the server is in the wrong state.
pub fn change(text: &str, line: u32, change: Change) -> Option<String> {
    let director = parse(text);
    let server = director.services.iter().flat_map(|service| &service.servers).find(|server| server.line == line)?;
    let changed = |old: &str| match change {
        Change::Weight(weight) => with_weight(old, server, weight),
        Change::TakeOut if !server.is_out => {
            let (blanks, setting) = old.split_at(old.len() - old.trim_start().len());
            Some(format!("{blanks}#{setting}"))
        }
        Change::PutBack if server.is_out => {
            let setting = old.trim_start().trim_start_matches('#').trim_start();
            Some(format!("    {setting}"))
        }
        Change::TakeOut | Change::PutBack => None,
    };
    let mut all: Vec<String> = text.split('\n').map(str::to_owned).collect();
    let place = all.get_mut(usize::try_from(line).ok()?.checked_sub(1)?)?;
    *place = changed(place)?;
    Some(all.join("\n"))
}

/// Replaces the weight, or adds it.
fn with_weight(old: &str, server: &RealServer, weight: u32) -> Option<String> {
    let address = old.find(&server.address)? + server.address.len();
    let method = address + old[address..].find(&server.method)? + server.method.len();
    let (head, rest) = old.split_at(method);
    Some(match weight_in(rest.split('#').next()?) {
        Some(digits) => format!("{head}{}{weight}{}", &rest[..digits.start], &rest[digits.end..]),
        None => format!("{head} {weight}{rest}"),
    })
}

/// Repairs the text: indents sections and removes their empty lines, separates comments from values, and comments out
/// stray text.
pub fn repair(text: &str) -> String {
    let lines = lines(text);
    let mut repaired: Vec<String> = Vec::with_capacity(lines.len());
    let mut is_in_section = false;
    // Iterate backwards: an empty line matters if another setting of the section follows, even after comments.
    for line in lines.iter().rev() {
        match line.kind {
            Kind::Blank if is_in_section => continue,
            Kind::Blank | Kind::Comment | Kind::Remark => {}
            Kind::OfService => is_in_section = true,
            Kind::Virtual | Kind::Global => is_in_section = false,
        }
        repaired.push(repaired_line(line));
    }
    repaired.reverse();
    repaired.iter().map(|line| format!("{line}\n")).collect()
}

fn repaired_line(line: &Line<'_>) -> String {
    let raw = line.raw.trim_end();
    let indent = match line.kind {
        Kind::Blank | Kind::Comment => return raw.to_owned(),
        Kind::Remark => return format!("{}# {}", &raw[..raw.len() - raw.trim_start().len()], raw.trim_start()),
        Kind::Virtual | Kind::Global => "",
        Kind::OfService if line.is_misplaced => "    ",
        Kind::OfService => &raw[..raw.len() - raw.trim_start().len()],
    };
    let (name, value) = name_and_value(line.text);
    if wants_quotes(name) && !value.is_empty() && !value.contains('"') {
        return format!("{indent}{name} = \"{value}\"");
    }
    let setting = if tolerates(line) && is_quoted(name, value) { raw.trim_start() } else { line.text };
    format!("{indent}{setting}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "checktimeout=3\nnovelty = 1\n\nvirtual=192.0.2.80:80\n\treal=192.0.2.11:80 masq # old\n    \
        real=192.0.2.12:80 gate 5 \"/ok\", \"OK\"\n    #real=192.0.2.13:80 gate 2\n    scheduler=wlc\n";

    fn changed(line: u32, with: Change) -> Option<String> {
        let text = change(FILE, line, with)?;
        let index = usize::try_from(line).unwrap() - 1;
        let others = |text: &str| text.split('\n').enumerate().filter(|(at, _)| *at != index).count();
        assert_eq!(others(&text), others(FILE));
        Some(text.split('\n').nth(index).unwrap().to_owned())
    }

    #[test]
    fn a_change_of_a_server_keeps_the_rest_of_its_line() {
        let table = [
            (5, Change::Weight(0), Some("\treal=192.0.2.11:80 masq 0 # old")),
            (6, Change::Weight(20), Some("    real=192.0.2.12:80 gate 20 \"/ok\", \"OK\"")),
            (6, Change::TakeOut, Some("    #real=192.0.2.12:80 gate 5 \"/ok\", \"OK\"")),
            (7, Change::PutBack, Some("    real=192.0.2.13:80 gate 2")),
            (7, Change::TakeOut, None),
            (5, Change::PutBack, None),
            (8, Change::Weight(1), None),
            (99, Change::Weight(1), None),
        ];
        for (line, change, expected) in table {
            assert_eq!(changed(line, change).as_deref(), expected, "{line} {change:?}");
        }
    }

    #[test]
    fn a_repaired_file_is_read_by_ldirectord_as_it_was_meant() {
        let text = "autoreload=yes # reload\n  virtual=192.0.2.80:80\nreal=192.0.2.11:80 masq\n\n    # check\n\n    \
            service=http\n\nlogfile=\"a#b\"\n";
        let expected = "autoreload=yes\nvirtual=192.0.2.80:80\n    real=192.0.2.11:80 masq\n    # check\n    \
            service=http\n\nlogfile=\"a#b\"\n";
        assert_eq!(repair(text), expected);
        assert_eq!(parse(expected).faults, []);
        assert_eq!(parse(text).services.len(), 1);
        assert_eq!(repair(FILE), FILE);
        let text = "[web]\nchecktimeout=3 # s\nvirtual=192.0.2.80:80\n\tquiescent=yes # x\n    health checks:\n    \
            request=ok.html # page\n    service=http # web\n";
        let expected = "# [web]\nchecktimeout=3 # s\nvirtual=192.0.2.80:80\n\tquiescent=yes\n    # health checks:\n    \
            request = \"ok.html\"\n    service=http # web\n";
        assert_eq!(repair(text), expected);
        assert_eq!(parse(expected).faults, []);
    }
}
