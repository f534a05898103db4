//! Finds names similar to an unknown name, for error messages. Commands never act on such a match.

use model::ids::ServiceName;
use model::spelling::distance;

/// Result of the search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClosestMatch<'a> {
    One(&'a str),
    None,
    Several,
}

/// Prefers names that start with `typed` (`node1` for `node1.example.com`), then names with typing errors.
pub fn closest<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> ClosestMatch<'a> {
    let known: Vec<&str> = known.into_iter().collect();
    let beginnings: Vec<&str> =
        known.iter().copied().filter(|name| !typed.is_empty() && name.starts_with(typed)).collect();
    match beginnings[..] {
        [one] => return ClosestMatch::One(one),
        [] => {}
        _ => return ClosestMatch::Several,
    }
    // `node1.example.com` for `node1`.
    let hosts: Vec<&str> = known.iter().copied().filter(|name| is_host_of(name, typed)).collect();
    if let [one] = hosts[..] {
        return ClosestMatch::One(one);
    }
    let slips_allowed = typed.chars().count() / 3;
    let mut slips: Vec<(usize, &str)> = known
        .into_iter()
        .map(|name| (distance(typed, name), name))
        .filter(|(distance, _)| *distance <= slips_allowed.min(3))
        .collect();
    slips.sort_unstable();
    match slips[..] {
        [] => ClosestMatch::None,
        [(_, one)] => ClosestMatch::One(one),
        [(first, one), (second, _), ..] if first < second => ClosestMatch::One(one),
        _ => ClosestMatch::Several,
    }
}

/// The word of a command line that was probably meant, whatever its letter case.
pub fn suggestion<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    match closest(&typed.to_lowercase(), known) {
        ClosestMatch::One(one) => Some(one),
        ClosestMatch::None | ClosestMatch::Several => None,
    }
}

fn is_host_of(name: &str, typed: &str) -> bool {
    !name.is_empty() && typed.strip_prefix(name).is_some_and(|rest| rest.starts_with('.'))
}

/// Prefers a service with the same name and another type (`vm:mail` for `service:mail`), then the closest match.
pub fn closest_service<'a>(
    typed: &ServiceName,
    known: impl Iterator<Item = &'a ServiceName> + Clone,
) -> Option<&'a str> {
    let same_bare = known.clone().find(|name| name.bare() == typed.bare());
    same_bare.map(ServiceName::as_str).or_else(|| match closest(typed.as_str(), known.map(ServiceName::as_str)) {
        ClosestMatch::One(one) => Some(one),
        ClosestMatch::None | ClosestMatch::Several => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const KNOWN: [&str; 3] = ["node1.example.com", "node2.example.com", "storage"];

    #[test]
    fn short_host_name_matches_full_name() {
        assert_eq!(closest("node1", KNOWN), ClosestMatch::One("node1.example.com"));
    }

    #[test]
    fn full_host_name_matches_short_name() {
        assert_eq!(closest("n1.example.com", ["n1", "n2"]), ClosestMatch::One("n1"));
        assert_eq!(closest("n12.example.com", ["n1", "n2"]), ClosestMatch::None);
    }

    #[test]
    fn typing_errors_are_matched() {
        assert_eq!(closest("stroage", KNOWN), ClosestMatch::One("storage"));
        assert_eq!(closest("storag3", KNOWN), ClosestMatch::One("storage"));
    }

    #[test]
    fn virtual_machine_is_found_by_bare_name() {
        let known = [ServiceName::parse("mailhub"), ServiceName::parse("vm:mail")];
        assert_eq!(closest_service(&ServiceName::parse("mail"), known.iter()), Some("vm:mail"));
        assert_eq!(closest_service(&ServiceName::parse("mailhbu"), known.iter()), Some("service:mailhub"));
        assert_eq!(closest_service(&ServiceName::parse("web"), known.iter()), None);
    }

    #[test]
    fn ambiguous_and_unrelated_names_do_not_match() {
        assert_eq!(closest("node", KNOWN), ClosestMatch::Several);
        assert_eq!(closest("mailhub", KNOWN), ClosestMatch::None);
        assert_eq!(closest("", KNOWN), ClosestMatch::None);
    }
}
