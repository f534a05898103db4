//! The one list that nodes, fence devices, failover domains, resources and service groups share. Each kind only fills
//! the rows; the filter, the menus, the form on a phone and the live updates are the same for all.

pub mod domains;
pub mod fence_devices;
pub mod nodes;
pub mod resources;
pub mod row;
pub mod services;
pub mod sources;

use askama::Template;
use backend::language::filters;

use crate::overview::matrix::digest;
use row::Row;
use sources::Sources;

/// What differs between the lists, apart from their rows.
#[derive(Debug)]
struct ListDescription {
    /// The last segment of the page's path.
    tab: &'static str,
    icon: &'static str,
    /// The heading and the text of the empty list.
    none: &'static str,
    purpose: &'static str,
    /// The path and the title of its button.
    first_step: (&'static str, &'static str),
}

/// A list without its filter, which must keep the cursor during a live update.
#[derive(Debug, Template)]
#[template(path = "lists/list.html")]
pub struct List {
    subject: &'static ListDescription,
    root: String,
    administrator: bool,
    /// More text for the empty list.
    advice: Option<&'static str>,
    /// Problems first.
    pub rows: Vec<Row>,
    /// The text of the filter.
    query: String,
    /// The tag that all rows have.
    tag: String,
}

/// A list with its filter.
#[derive(Debug, Template)]
#[template(path = "lists/card.html")]
pub struct ListCard<'a> {
    list: &'a List,
}

impl List {
    fn new(subject: &'static ListDescription, sources: &Sources<'_>, rows: impl Iterator<Item = Row>) -> Self {
        let mut rows: Vec<Row> = rows.collect();
        rows.sort_by_key(|row| !row.is_problem());
        Self {
            subject,
            root: sources.root.clone(),
            administrator: sources.is_administrator(),
            advice: None,
            rows,
            query: String::new(),
            tag: String::new(),
        }
    }

    /// Hides the rows that lack a word of the query. They stay in the page, where the script filters in the same way.
    #[must_use]
    pub fn filtered(mut self, query: &str) -> Self {
        let wanted = query.to_lowercase();
        for row in &mut self.rows {
            row.is_hidden = !wanted.split_whitespace().all(|word| row.words().contains(word));
        }
        Self { query: query.to_owned(), ..self }
    }

    pub fn card(&self) -> ListCard<'_> {
        ListCard { list: self }
    }

    /// While it is unchanged, the rows can be replaced one by one.
    pub fn frame_digest(&self) -> u64 {
        digest(&(Vec::from_iter(self.rows.iter().map(|row| &row.marker)), self.problems(), self.advice))
    }

    fn problems(&self) -> usize {
        self.rows.iter().filter(|row| row.is_problem()).count()
    }

    fn has_selection(&self) -> bool {
        self.rows.iter().any(|row| row.selection.is_some())
    }
}
