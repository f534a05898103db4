//! Undoes the changes of layout that the RHEL 6 `ccs` makes to a cluster.conf. Pure; used by `cluster`.
//!
//! `ccs --sync` prints the file with Python's `toprettyxml(indent='  ', newl='')`. That call keeps the existing white
//! space and adds two blanks per level before every tag, comment and text.

use model::conf::{Document, ElementId};
use quick_xml::events::Event;
use quick_xml::reader::Reader;

const INDENT: &str = "  ";

/// The text without the blanks of `ccs --sync`; any other text is unchanged.
pub(super) fn without_padding(text: &str) -> String {
    strip(text).unwrap_or_else(|| text.to_owned())
}

/// `None` unless all of the text is padded.
fn strip(text: &str) -> Option<String> {
    let mut reader = Reader::from_str(text);
    let mut stripped = String::with_capacity(text.len());
    let mut depth = 0_usize;
    let mut markup_end = 0;
    let mut follows_start = false;
    loop {
        let start = usize::try_from(reader.buffer_position()).ok()?;
        let event = reader.read_event().ok()?;
        let is_end = match event {
            Event::Text(_) | Event::GeneralRef(_) => continue,
            Event::Eof => return Some(stripped + text.get(markup_end..)?),
            Event::End(_) => true,
            _ => false,
        };
        let between = text.get(markup_end..start)?;
        let own_depth = depth.checked_sub(usize::from(is_end))?;
        let original = between.strip_suffix(&INDENT.repeat(own_depth)).and_then(|rest| match rest {
            "" => Some(""),
            _ => rest.strip_prefix(&INDENT.repeat(depth)),
        });
        // Python 2.7 does not pad an element that contains only text.
        stripped.push_str(original.or((follows_start && is_end).then_some(between))?);
        markup_end = usize::try_from(reader.buffer_position()).ok()?;
        stripped.push_str(text.get(start..markup_end)?);
        follows_start = matches!(event, Event::Start(_));
        depth = own_depth + usize::from(follows_start);
    }
}

/// Whether two texts have the same elements and attributes. `ccs` removes tabs and sorts attributes.
pub(super) fn is_same_content(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|text| Document::parse(text).0);
    match (one.root(), other.root()) {
        (Some(left), Some(right)) => is_same_element((&one, left), (&other, right)),
        _ => false,
    }
}

fn is_same_element((one, left): (&Document, ElementId), (other, right): (&Document, ElementId)) -> bool {
    let ours = one.attributes(left);
    let theirs = other.attributes(right);
    one.name(left) == other.name(right)
        && ours.len() == theirs.len()
        && ours.iter().all(|attribute| theirs.contains(attribute))
        && one.children(left).count() == other.children(right).count()
        && one
            .children(left)
            .zip(other.children(right))
            .all(|(left, right)| is_same_element((one, left), (other, right)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The padded texts are the output of Python's minidom.
    #[test]
    fn padding_is_removed_exactly() {
        for (original, padded) in [
            (
                "<cluster name=\"a\">\n  <!-- b -->\n\n  <rm>\n    <service/> <vm>\n    </vm>\n  </rm>\n</cluster>",
                "<cluster name=\"a\">  \n    <!-- b -->  \n\n    <rm>    \n        <service/>         <vm>\n    </vm>    \n    </rm>  \n</cluster>",
            ),
            (
                "<cluster><rm><service name=\"a &amp; b\"/></rm></cluster>",
                "<cluster>  <rm>    <service name=\"a &amp; b\"/>  </rm></cluster>",
            ),
        ] {
            assert_eq!(without_padding(padded), original);
            assert_eq!(without_padding(original), original);
        }
    }

    #[test]
    fn layout_and_order_of_attributes_are_not_content() {
        let text = "<a x='1' y='2'>\n\t<b/>\n</a>";
        assert!(is_same_content(text, "<a y=\"2\" x=\"1\">\n<b/>\n</a>"));
        for other in ["<a x='1' y='3'><b/></a>", "<a x='1' y='2'><b/><b/></a>", "<a x='1' y='2'><b z=''/></a>", ""] {
            assert!(!is_same_content(text, other), "{other}");
        }
    }
}
