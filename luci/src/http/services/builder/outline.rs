//! The resources of a service that is not saved yet. The form carries all of them, so luci stores nothing: `row` lists
//! their IDs, the fields of each begin with its ID, and a button sends one `step`.

use backend::app::AppError;
use model::agents::kinds::Compose;
use model::agents::mapping;
use model::conf::edit::{Attributes, ResourceSpec};
use model::conf::services::start_order::{is_forbidden_child, start_rank};
use model::sentence;

use crate::http::configuration::conf::{WorkingConf, new_attributes};
use crate::http::layout::forms::Fields;
use crate::http::resources::choice::reference;
use crate::http::resources::form::{check_kind, chosen_agent};

const ROWS_MAX: usize = 50;

#[derive(Debug, Clone)]
pub(super) struct Row {
    /// `r1`; it stays the same when the row moves.
    pub(super) id: String,
    /// The ID of an earlier row; empty at the top of the tree.
    pub(super) parent: String,
    /// Without its children.
    pub(super) spec: ResourceSpec,
    /// Its part of the form; empty if the row is new.
    pub(super) fields: Fields,
}

impl Row {
    /// The resource with its settings, also if the row only refers to it.
    pub(super) fn defined(&self, known: &WorkingConf) -> ResourceSpec {
        let name = self.spec.reference.as_ref();
        let found = name.and_then(|name| ResourceSpec::read_shared(&known.document, &self.spec.kind, name));
        found.unwrap_or_else(|| self.spec.clone())
    }
}

#[derive(Debug, Default)]
pub(in crate::http::services) struct Outline {
    /// In start order.
    pub(super) rows: Vec<Row>,
}

fn new_spec(kind: &str, attributes: Attributes) -> Result<ResourceSpec, AppError> {
    check_kind(kind)?;
    Ok(ResourceSpec { kind: kind.to_owned(), reference: None, attributes, actions: Vec::new(), children: Vec::new() })
}

impl Outline {
    pub(in crate::http::services) fn read(form: &Fields) -> Result<Self, AppError> {
        let mut outline = Self::default();
        for id in form.all("row") {
            let fields = form.within(&format!("{id}-"));
            let parent = fields.text("parent").to_owned();
            if outline.row(&id).is_some() || (!parent.is_empty() && outline.row(&parent).is_none()) {
                return Err(gone());
            }
            let spec = new_spec(fields.text("kind"), new_attributes(&fields))?;
            outline.push(Row {
                id,
                parent,
                spec: ResourceSpec { reference: fields.optional("ref"), ..spec },
                fields,
            })?;
        }
        // The fields of earlier releases.
        for name in form.all("shared") {
            let above = outline.rows.last().filter(|_| form.checked("nested")).map(|row| row.id.clone());
            outline.add(reference(&name)?, above.unwrap_or_default())?;
        }
        Ok(outline)
    }

    /// Carries out the step of the form. Any other step only shows the form again.
    pub(in crate::http::services) fn step(&mut self, form: &Fields, known: &WorkingConf) -> Result<(), AppError> {
        let (verb, object) = form.text("step").split_once(':').unwrap_or_default();
        match verb {
            "add" => {
                let mut spec = match object.contains(':') {
                    true => new_spec("ocf", chosen_agent(object)?)?,
                    false => new_spec(object, Attributes::new())?,
                };
                let name = self.free_name(&spec.kind, form.text("name"), known);
                spec.attributes.extend(name.map(|name| ("name".to_owned(), name)));
                self.add(spec, String::new())?;
            }
            "use" => self.add(reference(object)?, String::new())?,
            "remove" => {
                let at = self.place(object)?;
                let removed = self.rows.remove(at);
                for child in self.rows.iter_mut().filter(|row| row.parent == removed.id) {
                    child.parent.clone_from(&removed.parent);
                }
            }
            "up" => {
                let at = self.place(object)?;
                let other = self.place(&self.passable(&self.rows[at]).ok_or_else(gone)?.id)?;
                self.rows.swap(at, other);
            }
            "nest" => {
                let (id, parent) = object.split_once(':').ok_or_else(gone)?;
                let at = self.place(id)?;
                if !parent.is_empty() && !self.row(parent).is_some_and(|it| self.can_nest(&self.rows[at], it)) {
                    return Err(gone());
                }
                self.rows[at].parent = parent.to_owned();
            }
            _ => {}
        }
        self.rows = self.in_start_order("");
        Ok(())
    }

    fn add(&mut self, spec: ResourceSpec, parent: String) -> Result<(), AppError> {
        let id = (1..=ROWS_MAX).map(|number| format!("r{number}")).find(|id| self.row(id).is_none());
        self.push(Row { id: id.unwrap_or_default(), parent, spec, fields: Fields::default() })
    }

    fn push(&mut self, row: Row) -> Result<(), AppError> {
        if self.rows.len() == ROWS_MAX {
            let text = sentence!(
                "this form is limited to {limit} resources; save the service, then add the rest",
                limit = ROWS_MAX
            );
            return Err(AppError::Conflict(text.into()));
        }
        self.rows.push(row);
        Ok(())
    }

    /// A name after the service, for a type whose name is required and only a label.
    fn free_name(&self, kind: &str, service: &str, known: &WorkingConf) -> Option<String> {
        let row = mapping::kind(kind)?;
        let is_parameter = row.compose.iter().any(|it| matches!(it, Compose::NameAs(_)));
        if service.is_empty() || is_parameter || !row.attribute("name")?.required {
            return None;
        }
        let entered = self.rows.iter().filter(|row| row.spec.kind == kind);
        let mut taken = Vec::from_iter(entered.filter_map(|row| row.spec.attributes.get("name").map(String::as_str)));
        taken.extend(configured(known, "name").into_iter().filter(|(own, _)| *own == kind).map(|(_, name)| name));
        let numbered = (2..=ROWS_MAX).map(|number| format!("{service}-{number}"));
        std::iter::once(service.to_owned()).chain(numbered).find(|name| !taken.contains(&name.as_str()))
    }

    fn row(&self, id: &str) -> Option<&Row> {
        self.rows.iter().find(|row| row.id == id)
    }

    fn place(&self, id: &str) -> Result<usize, AppError> {
        self.rows.iter().position(|row| row.id == id).ok_or_else(gone)
    }

    fn rank(&self, row: &Row) -> (u8, bool) {
        start_rank(self.row(&row.parent).map_or("service", |parent| parent.spec.kind.as_str()), &row.spec.kind)
    }

    fn in_start_order(&self, parent: &str) -> Vec<Row> {
        let mut children = Vec::from_iter(self.rows.iter().filter(|row| row.parent == parent));
        children.sort_by_key(|row| self.rank(row));
        children.into_iter().flat_map(|row| std::iter::once(row.clone()).chain(self.in_start_order(&row.id))).collect()
    }

    pub(super) fn ancestors(&self, row: &Row) -> Vec<&Row> {
        std::iter::successors(self.row(&row.parent), |above| self.row(&above.parent)).collect()
    }

    /// The previous sibling, unless the types decide that it starts first.
    pub(super) fn passable(&self, row: &Row) -> Option<&Row> {
        let earlier = &self.rows[..self.place(&row.id).ok()?];
        earlier.iter().rfind(|it| it.parent == row.parent).filter(|it| self.rank(it) == self.rank(row))
    }

    pub(super) fn can_nest(&self, row: &Row, parent: &Row) -> bool {
        let is_inside = parent.id == row.id || self.ancestors(parent).iter().any(|above| above.id == row.id);
        !is_inside && row.parent != parent.id && !is_forbidden_child(&parent.spec.kind, &row.spec.kind)
    }
}

/// The type of each element below `<rm>` that has this attribute, and its value.
pub(super) fn configured<'k>(known: &'k WorkingConf, attribute: &str) -> Vec<(&'k str, &'k str)> {
    let document = &known.document;
    let elements = document.select("/cluster/rm").into_iter().flat_map(|rm| document.descendants(rm));
    elements.filter_map(|id| Some((document.name(id), document.attribute(id, attribute)?))).collect()
}

fn gone() -> AppError {
    AppError::Conflict("this resource no longer exists; reload the page".into())
}
