//! Errors beside the fields of a form.

use backend::language::filters;
use model::conf::Finding;
use model::sentence;
use model::sentence::Text;

use super::fields::Field;

/// Form errors, for single fields and for the whole form.
#[derive(Debug, Clone, Default)]
pub struct FormErrors(pub Vec<(String, Text)>);

/// Fields that come from metadata, each with its error.
#[derive(Debug, askama::Template)]
#[template(path = "components/field_list.html")]
pub struct FieldList<'a> {
    list: &'a [Field],
    errors: &'a FormErrors,
}

impl FormErrors {
    pub fn beside<'a>(&'a self, list: &'a [Field]) -> FieldList<'a> {
        FieldList { list, errors: self }
    }

    /// The error of this field.
    pub fn of(&self, field: &str) -> Option<&Text> {
        self.0.iter().find(|(name, _)| name == field).map(|(_, text)| text)
    }

    /// The error of this field in a numbered row of nodes.
    pub fn of_row(&self, place: &usize, field: &str) -> Option<&Text> {
        self.of(&format!("node-{place}-{field}"))
    }

    pub fn any(&self) -> bool {
        !self.0.is_empty()
    }

    /// Whether any of these fields has an error; the part with the fields is then expanded.
    pub fn in_fields(&self, fields: &[Field]) -> bool {
        fields.iter().any(|field| self.of(&field.id()).is_some())
    }

    /// Whether any field whose name starts with this prefix has an error.
    pub fn begins(&self, stem: &str) -> bool {
        self.0.iter().any(|(name, _)| name.starts_with(stem))
    }
}

/// Describes why a submitted value is invalid and how to fix it. Omits the location in cluster.conf, which the form
/// does not show.
pub fn explain(finding: &Finding) -> Text {
    sentence!("{text}. {^hint}", text = backend::language::without_lines(&finding.text), hint = finding.hint).into()
}
