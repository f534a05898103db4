//! `haresources`, the resource groups of Heartbeat: a home node and its resources per line. Reads the lines as the
//! shipped scripts do, and reports anything that those scripts misread.

use std::net::IpAddr;

use super::note_repair;
use super::scripts::is_known;
use crate::File;
use crate::report::{Report, SourceLocation, short};
use crate::source::{Comments, lines};
use model::sentence;

/// A logical line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    /// Where the line starts.
    pub place: SourceLocation,
    /// Joined, without comments.
    pub text: String,
    /// In lower case, as Heartbeat compares it.
    pub home: String,
    /// In start order.
    pub resources: Vec<Resource>,
}

/// A script and its arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resource {
    pub script: String,
    pub arguments: Vec<String>,
}

impl Resource {
    /// As written in the file, but without the parameters of OCF agents, which can be secret.
    pub fn text(&self) -> String {
        if self.script.starts_with(OCF) {
            return self.script.clone();
        }
        [std::slice::from_ref(&self.script), &self.arguments[..]].concat().join("::")
    }
}

/// Prefix of an agent name in `cib.xml`: `ocf:heartbeat:mysql`. Its arguments have the form `name=value`.
pub const OCF: &str = "ocf:";

/// The default script for a bare address.
pub const ADDRESS_SCRIPT: &str = "IPaddr";

/// Reads the file.
pub fn parse(text: &str, report: &mut Report) -> Vec<Group> {
    let mut groups = Vec::new();
    let mut open: Option<(u32, String)> = None;
    for line in lines(text, Comments::Anywhere) {
        let place = File::Haresources.line(line.number);
        if line.is_repaired {
            note_repair(place, report);
        }
        let (start, mut joined) = open.take().unwrap_or((line.number, String::new()));
        let (content, continues) = match line.text.trim_end().strip_suffix('\\') {
            Some(content) => (content, true),
            None => (line.text.as_str(), false),
        };
        if continues && !line.text.ends_with('\\') {
            let text = "a space or comment follows the backslash, so Heartbeat does not join the lines";
            report.error(place, "backslash-blank", text, "remove everything after the backslash");
        }
        joined.push_str(content);
        joined.push(' ');
        if continues {
            open = Some((start, joined));
        } else {
            groups.extend(read_group(start, &joined, report));
        }
    }
    if let Some((start, joined)) = open {
        groups.extend(read_group(start, &joined, report));
    }
    groups
}

/// Appends a line that begins with a resource to the line before it: a mail program or an editor has wrapped it.
pub(super) fn join_wrapped(lines: Vec<Group>, is_node: impl Fn(&str) -> bool, report: &mut Report) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    for line in lines {
        let first = line.text.split(' ').next().unwrap_or_default();
        let is_resource = first.contains("::") || is_address(first) || is_known(first) || line.resources.is_empty();
        let Some(group) = groups.last_mut().filter(|_| is_resource && !is_node(&line.home)) else {
            groups.push(line);
            continue;
        };
        let text = sentence!(
            "the line begins with {word} and not with a node, so it probably continues line {line}",
            word = short(first),
            line = group.place.line
        );
        let hint = "join the lines, or end the previous line with a backslash; the import treats them as one line";
        report.error(line.place, "line-wrapped", text, hint);
        group.resources.push(read_resource(first, line.place, report));
        group.resources.extend(line.resources);
        group.text.push(' ');
        group.text.push_str(&line.text);
    }
    groups
}

fn read_group(line: u32, joined: &str, report: &mut Report) -> Option<Group> {
    let place = File::Haresources.line(line);
    let mut words: Vec<&str> = joined.split_whitespace().collect();
    if let Some(comment) = words.iter().position(|word| word.starts_with("//")) {
        words.truncate(comment);
        let text = "Heartbeat reads text after // as resources, not as a comment";
        report.note(place, "slash-comment", text, "ignored; comments begin with #");
    }
    let (home, resources) = words.split_first()?;
    let resources: Vec<Resource> = resources.iter().map(|word| read_resource(word, place, report)).collect();
    Some(Group { place, text: words.join(" "), home: home.to_lowercase(), resources })
}

fn read_resource(word: &str, place: SourceLocation, report: &mut Report) -> Resource {
    if is_address(word) {
        if is_ipv6(word) {
            report_ipv6(word, place, report);
        }
        return Resource { script: ADDRESS_SCRIPT.to_owned(), arguments: vec![word.to_owned()] };
    }
    let Some((script, rest)) = word.split_once("::") else {
        return Resource { script: word.to_owned(), arguments: Vec::new() };
    };
    let script = script.to_owned();
    if matches!(script.as_str(), "IPv6addr" | "IPaddr" | "IPaddr2") && is_ipv6(rest) {
        if rest.contains("::") {
            report_ipv6(rest, place, report);
        }
        return Resource { script, arguments: vec![rest.to_owned()] };
    }
    Resource { script, arguments: rest.split("::").map(str::to_owned).collect() }
}

fn report_ipv6(word: &str, place: SourceLocation, report: &mut Report) {
    let text =
        sentence!("Heartbeat cannot read the IPv6 address {word}, because :: separates arguments", word = short(word));
    report.warning(place, "ipv6-split", text, "read as one address");
}

/// Whether Heartbeat treats this as an address: it starts with four dot-separated numbers.
fn is_address(word: &str) -> bool {
    let mut parts = word.splitn(4, '.');
    let is_number = |part: Option<&str>| {
        part.is_some_and(|part| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit()))
    };
    let is_dotted = (0..3).all(|_| is_number(parts.next()))
        && parts.next().is_some_and(|last| last.starts_with(|c: char| c.is_ascii_digit()));
    is_dotted || is_ipv6(word)
}

fn is_ipv6(specification: &str) -> bool {
    let address = specification.split('/').next().unwrap_or_default();
    address.parse().is_ok_and(|address: IpAddr| address.is_ipv6())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Line, home node and resources.
    type GroupLine = (u32, String, Vec<String>);

    fn read(text: &str) -> (Vec<GroupLine>, Vec<&'static str>) {
        let mut report = Report::default();
        let groups = parse(text, &mut report).into_iter();
        let resource = |resource: &Resource| format!("{}({})", resource.script, resource.arguments.join(" "));
        let groups = groups.map(|group| (group.place.line, group.home, group.resources.iter().map(resource).collect()));
        (groups.collect(), report.mistakes.into_iter().map(|mistake| mistake.rule).collect())
    }

    fn group(line: u32, home: &str, resources: &[&str]) -> GroupLine {
        (line, home.to_owned(), resources.iter().map(|text| (*text).to_owned()).collect())
    }

    #[test]
    fn groups_are_read_as_the_shipped_scripts_read_them() {
        let (groups, mistakes) = read(
            "# groups\n  ALPHA\t10.1.0.1/24/eth0   httpd # web\n\
             beta 10.1.0.2 \\\n   Filesystem::/dev/vdb::/srv::ext4 \\\n  nginx\n\
             beta IPaddr2::10.1.0.3/24/eth0:1/10.1.0.255 Filesystem::/dev/vdc::/var/www::ext4::noatime,data=ordered\n",
        );
        let expected = [
            group(2, "alpha", &["IPaddr(10.1.0.1/24/eth0)", "httpd()"]),
            group(3, "beta", &["IPaddr(10.1.0.2)", "Filesystem(/dev/vdb /srv ext4)", "nginx()"]),
            group(
                6,
                "beta",
                &["IPaddr2(10.1.0.3/24/eth0:1/10.1.0.255)", "Filesystem(/dev/vdc /var/www ext4 noatime,data=ordered)"],
            ),
        ];
        assert_eq!((groups, mistakes), (expected.to_vec(), vec![]));
    }

    #[test]
    fn lines_that_heartbeat_misreads_are_repaired_or_named() {
        let table: [(&str, &[&str], &[&str]); 7] = [
            ("a 10.1.0.4 \\ \n httpd", &["IPaddr(10.1.0.4)", "httpd()"], &["backslash-blank"]),
            ("a IPv6addr::2001:db8::10/64/eth0", &["IPv6addr(2001:db8::10/64/eth0)"], &["ipv6-split"]),
            ("a 2001:db8::11", &["IPaddr(2001:db8::11)"], &["ipv6-split"]),
            ("a IPv6addr::2001:db8:0:0:0:0:0:1", &["IPv6addr(2001:db8:0:0:0:0:0:1)"], &[]),
            ("a 1.2.3.4.5", &["IPaddr(1.2.3.4.5)"], &[]),
            ("a 10.1.0.5 // address", &["IPaddr(10.1.0.5)"], &["slash-comment"]),
            ("a ＩＰａｄｄｒ：：10.1.0.6", &["IPaddr(10.1.0.6)"], &["characters-replaced"]),
        ];
        for (text, resources, expected) in table {
            let (groups, mistakes) = read(text);
            assert_eq!(groups, [group(1, "a", resources)], "{text:?}");
            assert_eq!(mistakes, expected, "{text:?}");
        }
    }

    #[test]
    fn a_continued_last_line_counts() {
        assert_eq!(read("a httpd \\").0, [group(1, "a", &["httpd()"])]);
        assert_eq!(read("// only a remark\n\\\n").0, []);
    }
}
