//! A row of a list: name, state, cells and menu.

use askama::Template;
use backend::language::{self, filters};
use backend::url::part;
use model::sentence::Text;

use crate::components::badge::{Badge, Kind};

/// A cell counts the further items.
const ITEMS_SHOWN: usize = 3;

/// Each row is a live part of its own.
#[derive(Debug, Hash, Template)]
#[template(path = "lists/row.html")]
pub struct Row {
    /// The value of `data-test`; unique in its list.
    pub(super) marker: String,
    pub(super) name: String,
    pub(super) path: String,
    /// Stands beside the name: `PostgreSQL`.
    pub(super) kind: String,
    pub(super) tags: Vec<Item>,
    /// Name and value of its checkbox in the form `bulk`.
    pub(super) selection: Option<(&'static str, String)>,
    pub(super) state: Badge,
    pub(super) flags: Vec<&'static str>,
    /// Explains the state.
    pub(super) note: Text,
    /// Whether the health of the cluster names it, whatever its state is.
    pub(super) is_affected: bool,
    pub(super) cells: Vec<Cell>,
    /// The menu: first the buttons, then the links.
    pub(super) buttons: Option<Buttons>,
    pub(super) links: Vec<Link>,
    pub(super) is_hidden: bool,
}

impl Row {
    pub(super) fn new(marker: String, name: &str, path: String, state: Badge) -> Self {
        Self {
            marker,
            name: name.to_owned(),
            path,
            kind: String::new(),
            tags: Vec::new(),
            selection: None,
            state,
            flags: Vec::new(),
            note: Text::default(),
            is_affected: false,
            cells: Vec::new(),
            buttons: None,
            links: Vec::new(),
            is_hidden: false,
        }
    }

    /// Element ID.
    pub fn id(&self) -> String {
        format!("entry-{}", part(&self.marker))
    }

    /// Adds a link to the menu. `rest` follows the path of the row.
    pub(super) fn link(&mut self, marker: &'static str, title: &'static str, rest: &str) {
        self.links.push(Link { marker, title, path: format!("{}{rest}", self.path) });
    }

    pub(super) fn is_problem(&self) -> bool {
        self.is_affected || self.state.kind >= Kind::Warn
    }

    /// What the filter searches, including the items that a cell only counts.
    pub(super) fn words(&self) -> String {
        let states = self.flags.iter().copied().chain([self.state.label()]).map(language::plain);
        let items = self.cells.iter().flat_map(|cell| &cell.items).chain(&self.tags).map(|item| item.text.clone());
        let all = [self.name.clone(), self.kind.clone()].into_iter().chain(states).chain(items);
        Vec::from_iter(all).join(" ").to_lowercase()
    }
}

/// The narrowest window that shows a column.
#[derive(Debug, Clone, Copy, Hash)]
pub(super) enum Breakpoint {
    Phone,
    Laptop,
    Desktop,
}

#[derive(Debug, Hash)]
pub(super) struct Cell {
    pub(super) title: &'static str,
    room: Breakpoint,
    items: Vec<Item>,
    /// Replaces the items.
    pub(super) badge: Option<Badge>,
    pub(super) note: Text,
}

impl Cell {
    pub(super) fn new(title: &'static str, room: Breakpoint, items: impl IntoIterator<Item = Item>) -> Self {
        let mut items: Vec<Item> = items.into_iter().collect();
        items.retain(|item| !item.text.is_empty());
        Self { title, room, items, badge: None, note: Text::default() }
    }

    pub(super) fn text(title: &'static str, room: Breakpoint, text: impl Into<String>) -> Self {
        Self::new(title, room, [Item::text(text)])
    }

    pub(super) fn class(&self) -> &'static str {
        match self.room {
            Breakpoint::Phone => "vital",
            Breakpoint::Laptop => "usual",
            Breakpoint::Desktop => "extra",
        }
    }

    fn shown(&self) -> &[Item] {
        &self.items[..self.items.len().min(ITEMS_SHOWN)]
    }

    fn more(&self) -> usize {
        self.items.len().saturating_sub(ITEMS_SHOWN)
    }
}

/// A value, or the name of another object.
#[derive(Debug, Default, Hash, Template)]
#[template(path = "lists/item.html")]
pub(super) struct Item {
    pub(super) text: String,
    /// Empty for a value.
    pub(super) path: String,
    /// In a prioritized failover domain.
    pub(super) priority: Option<u32>,
    /// Only a state that is not good.
    pub(super) state: Option<Badge>,
}

impl Item {
    pub(super) fn text(text: impl Into<String>) -> Self {
        Self { text: text.into(), ..Self::default() }
    }
}

/// The form in a menu.
#[derive(Debug, Hash)]
pub(super) struct Buttons {
    pub(super) action: String,
    pub(super) hidden: Vec<(&'static str, String)>,
    pub(super) all: Vec<Button>,
}

#[derive(Debug, Hash)]
pub(super) struct Button {
    /// The value of the field `ask`.
    pub(super) ask: &'static str,
    pub(super) title: &'static str,
    /// A confirmation follows.
    pub(super) confirms: bool,
    /// Why the cluster would refuse it.
    pub(super) obstacle: Option<Text>,
}

#[derive(Debug, Hash)]
pub(super) struct Link {
    pub(super) marker: &'static str,
    pub(super) title: &'static str,
    pub(super) path: String,
}

impl Link {
    fn is_dangerous(&self) -> bool {
        matches!(self.marker, "delete" | "fence" | "acknowledge-fence")
    }
}
