//! The layers of `engine` and `luci`: a file imports only from its own layer and from those above it in the list. In
//! `engine`, and in luci's `app` and `http`, no files import each other in a circle; in any crate, no folders of `src`
//! do. Only the tables of routes import a file with handlers. Called by `tidy`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use syn::visit::{self, Visit};

use crate::checks::sources::collect;

/// A crate with layers.
struct LayeredCrate {
    name: &'static str,
    /// The modules of each layer, from the one that imports from none to the one that may import from all.
    layers: &'static [&'static [&'static str]],
    /// Whether import cycles within a layer are allowed.
    circles: bool,
}

const ENGINE: LayeredCrate = LayeredCrate {
    name: "engine",
    layers: &[
        &["types", "hash", "addresses", "database", "conf_history"],
        &["state"],
        &["event", "message"],
        &["fold", "law"],
        &["policy"],
        &["runner"],
        &["engine"],
        &["report"],
    ],
    circles: false,
};

const BACKEND: LayeredCrate = LayeredCrate {
    name: "luci/backend",
    layers: &[
        &["clock", "ids", "language", "machine", "proxies", "spawn", "tokens", "typed_secrets", "url"],
        &["tls"],
        &["repo"],
        &["incidents", "remedies", "ricci_client"],
        &["availability", "notify", "watcher"],
        &["app"],
        // `app` wakes the background work.
        &["history", "tasks"],
        &["resume"],
    ],
    circles: true,
};

const LUCI: LayeredCrate = LayeredCrate {
    name: "luci",
    layers: &[
        &["connections", "metrics"],
        &["http"],
        &["audit_files", "backup", "cleanup", "main", "options", "server", "state_folder"],
    ],
    circles: true,
};

/// The crates of the product.
const CRATES: [&str; 16] = [
    "shared/model",
    "shared/calls",
    "shared/client",
    "shared/procedures",
    "shared/management",
    "shared/imports",
    "shared/pam",
    "engine",
    "ricci",
    "ricci/machine",
    "ricci/node",
    "ricci/rgmanager",
    "ricci/commands",
    "luci",
    "luci/backend",
    "luci/views",
];

/// Crate, folder, and the folder that it counts as a part of. The resource types are defined with the model of
/// cluster.conf, and that model is read and checked with them.
const ONE_UNIT: [(&str, &str, &str); 1] = [("shared/model", "agents", "conf")];

/// What a file imports, by the module that it comes from.
type Imports = BTreeMap<String, BTreeSet<String>>;

/// Reports each import that violates the layers. `engine`: path below `src`, text.
pub(crate) fn check(engine: &[(PathBuf, String)], complaints: &mut Vec<String>) -> Result<()> {
    check_crate(&ENGINE, engine, complaints)?;
    for layered in [BACKEND, LUCI] {
        let sources = sources(layered.name)?;
        check_crate(&layered, &sources, complaints)?;
        check_handlers(&sources, complaints)?;
    }
    CRATES.into_iter().try_for_each(|name| check_folders(name, &sources(name)?, complaints))
}

/// The source files of a crate: path below `src`, text.
fn sources(name: &str) -> Result<Vec<(PathBuf, String)>> {
    let (root, mut paths) = (Path::new(name).join("src"), Vec::new());
    collect(&root, "rs", &mut paths)?;
    paths.iter().map(|path| Ok((path.strip_prefix(&root)?.to_owned(), fs::read_to_string(path)?))).collect()
}

/// Reports two folders of `src` that import each other, directly or through other folders and files.
fn check_folders(name: &str, sources: &[(PathBuf, String)], complaints: &mut Vec<String>) -> Result<()> {
    let top = |module: &str| {
        let top = module.split("::").next().unwrap_or_default();
        ONE_UNIT.iter().find(|(of, part, _)| (*of, *part) == (name, top)).map_or(top, |(.., whole)| whole).to_owned()
    };
    let modules: BTreeSet<String> = sources.iter().map(|(path, _)| module_of(path)).collect();
    let folders: BTreeSet<String> = modules.iter().filter(|module| module.contains("::")).map(|it| top(it)).collect();
    let mut imports = Imports::new();
    for (path, text) in sources.iter().filter(|(path, _)| !module_of(path).is_empty() && !path.ends_with("tests.rs")) {
        let file = syn::parse_file(text).with_context(|| format!("{name}/src/{} cannot be read", path.display()))?;
        let mut found = ImportCollector::new(module_of(path), &modules);
        found.visit_file(&file);
        imports.entry(top(&found.module)).or_default().extend(found.imports.iter().map(|import| top(import)));
    }
    for one in &folders {
        for other in folders.iter().filter(|other| one < *other) {
            if let (Some(there), Some(back)) = (route(&imports, one, other), route(&imports, other, one)) {
                let circle = [there.as_slice(), &back[1..]].concat().join(" → ");
                complaints.push(format!("{name}: folders import each other in a circle: {circle}"));
                return Ok(());
            }
        }
    }
    Ok(())
}

/// Reports a circle in luci's `app` or `http`, and a file that takes more than routes from a file with handlers.
fn check_handlers(sources: &[(PathBuf, String)], complaints: &mut Vec<String>) -> Result<()> {
    let modules: BTreeSet<String> = sources.iter().map(|(path, _)| module_of(path)).collect();
    let (mut imports, mut handlers) = (Imports::new(), Imports::new());
    for (path, text) in sources.iter().filter(|(path, _)| path.starts_with("app") || path.starts_with("http")) {
        let file = syn::parse_file(text).with_context(|| format!("luci: {} cannot be read", path.display()))?;
        let mut found = ImportCollector::new(module_of(path), &modules);
        found.visit_file(&file);
        found.imports.extend(found.children);
        found.imports.remove(&found.module);
        imports.insert(found.module.clone(), found.imports);
        handlers.insert(found.module, found.handlers);
    }
    for (module, imported) in imports.iter().filter(|(module, _)| !["http", "http::api"].contains(&module.as_str())) {
        let has_handlers = |import: &&String| handlers.values().any(|routed| routed.contains(*import));
        for import in imported.iter().filter(has_handlers).filter(|import| !handlers[module].contains(*import)) {
            complaints.push(format!(
                "luci: {module} imports the handlers of {import}; move what they share to a file without handlers"
            ));
        }
    }
    if let Some(circle) = circle(&imports) {
        complaints.push(format!("luci: files import each other in a circle: {}", circle.join(" → ")));
    }
    Ok(())
}

/// The shortest chain of imports between two modules, with both ends.
fn route<'a>(imports: &'a Imports, from: &'a str, to: &str) -> Option<Vec<&'a str>> {
    let (mut routes, mut seen) = (VecDeque::from([vec![from]]), BTreeSet::from([from]));
    while let Some(route) = routes.pop_front() {
        let last = *route.last()?;
        if last == to {
            return Some(route);
        }
        let next = imports.get(last).into_iter().flatten().filter(|next| seen.insert(next.as_str()));
        routes.extend(next.map(|next| [route.as_slice(), &[next.as_str()]].concat()));
    }
    None
}

fn check_crate(layered: &LayeredCrate, sources: &[(PathBuf, String)], complaints: &mut Vec<String>) -> Result<()> {
    let name = layered.name;
    let modules: BTreeSet<String> = sources.iter().map(|(path, _)| module_of(path)).collect();
    let mut imports = Imports::new();
    for (path, text) in sources {
        let module = module_of(path);
        // The root declares the modules and the public exports.
        if module.is_empty() {
            continue;
        }
        let file = syn::parse_file(text).with_context(|| format!("{name}/src/{} cannot be read", path.display()))?;
        let mut found = ImportCollector::new(module.clone(), &modules);
        found.visit_file(&file);
        let Some(own) = layer_of(layered, &module) else {
            complaints.push(format!(
                "{name}/src/{}: {module} belongs to no layer (xtask/src/checks/layers.rs)",
                path.display()
            ));
            continue;
        };
        for import in &found.imports {
            if layer_of(layered, import).is_none_or(|layer| layer > own) {
                let from = if import.is_empty() { "the crate's root" } else { import };
                complaints.push(format!("{name}/src/{}: imports upward, from {from}", path.display()));
            }
        }
        found.imports.remove(&module);
        imports.insert(module, found.imports);
    }
    if !layered.circles
        && let Some(circle) = circle(&imports)
    {
        complaints.push(format!("{name}: files import each other in a circle: {}", circle.join(" → ")));
    }
    Ok(())
}

fn layer_of(layered: &LayeredCrate, module: &str) -> Option<usize> {
    let top = module.split("::").next()?;
    layered.layers.iter().position(|layer| layer.contains(&top))
}

/// `fold/mod.rs` is `fold`, `fold/conf.rs` is `fold::conf`, `lib.rs` is the root and has no name.
fn module_of(path: &Path) -> String {
    let path = path.with_extension("");
    let names: Vec<&str> = path.iter().filter_map(|name| name.to_str()).collect();
    names.into_iter().filter(|name| !matches!(*name, "mod" | "lib")).collect::<Vec<_>>().join("::")
}

/// The imports of one file, and paths written out in its code.
struct ImportCollector<'a> {
    module: String,
    modules: &'a BTreeSet<String>,
    imports: BTreeSet<String>,
    /// What it takes from the modules that it declares.
    children: BTreeSet<String>,
    /// The files whose functions it gives a route.
    handlers: BTreeSet<String>,
}

impl<'a> ImportCollector<'a> {
    fn new(module: String, modules: &'a BTreeSet<String>) -> Self {
        Self { module, modules, imports: BTreeSet::new(), children: BTreeSet::new(), handlers: BTreeSet::new() }
    }

    /// Resolves a path to a file by its longest prefix that names a module.
    fn resolve(&self, path: &[String]) -> String {
        let mut names: Vec<&str> = self.module.split("::").collect();
        for name in path {
            match name.as_str() {
                "crate" => names.clear(),
                "self" => {}
                "super" => drop(names.pop()),
                other => names.push(other),
            }
        }
        while !names.is_empty() && !self.modules.contains(&names.join("::")) {
            names.pop();
        }
        names.join("::")
    }

    fn note(&mut self, path: &[String]) {
        let file = self.resolve(path);
        match path.first().map(String::as_str) {
            Some("crate" | "super") => drop(self.imports.insert(file)),
            _ if path.len() > 1 => drop(self.children.insert(file)),
            _ => {}
        }
    }

    fn note_tree(&mut self, before: &[String], tree: &syn::UseTree) {
        let with = |name: &syn::Ident| [before, &[name.to_string()]].concat();
        match tree {
            syn::UseTree::Path(path) => self.note_tree(&with(&path.ident), &path.tree),
            syn::UseTree::Group(group) => group.items.iter().for_each(|item| self.note_tree(before, item)),
            syn::UseTree::Name(name) => self.note(&with(&name.ident)),
            syn::UseTree::Rename(rename) => self.note(&with(&rename.ident)),
            syn::UseTree::Glob(_) => self.note(before),
        }
    }
}

impl<'ast> Visit<'ast> for ImportCollector<'_> {
    fn visit_item_use(&mut self, item: &'ast syn::ItemUse) {
        self.note_tree(&[], &item.tree);
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        let names: Vec<String> = path.segments.iter().map(|segment| segment.ident.to_string()).collect();
        self.note(&names);
        visit::visit_path(self, path);
    }

    /// `get(path, rule, handler)`. The handler is in this file, in a child, or in a sibling that the file imports.
    fn visit_expr_call(&mut self, call: &'ast syn::ExprCall) {
        if let (syn::Expr::Path(verb), Some(syn::Expr::Path(handler)), 3) =
            (&*call.func, call.args.last(), call.args.len())
            && ["get", "post", "put", "delete"].iter().any(|name| verb.path.is_ident(name))
        {
            let names: Vec<String> = handler.path.segments.iter().map(|segment| segment.ident.to_string()).collect();
            let mut file = self.resolve(&names);
            if names.len() > 1 && file == self.module {
                file = self.resolve(&[&["super".to_owned()], names.as_slice()].concat());
            }
            self.handlers.insert(file);
        }
        visit::visit_expr_call(self, call);
    }

    /// `pub(crate)` imports nothing.
    fn visit_visibility(&mut self, _: &'ast syn::Visibility) {}

    fn visit_item_mod(&mut self, item: &'ast syn::ItemMod) {
        // Inline tests import their own file's names through `crate`.
        if item.content.is_none() || item.ident != "tests" {
            visit::visit_item_mod(self, item);
        }
    }
}

/// The first import cycle, starting and ending with the same file.
fn circle(imports: &Imports) -> Option<Vec<String>> {
    fn walk(imports: &Imports, module: &str, path: &mut Vec<String>, done: &mut BTreeSet<String>) -> bool {
        if let Some(at) = path.iter().position(|known| known == module) {
            path.drain(..at);
            path.push(module.to_owned());
            return true;
        }
        if done.contains(module) {
            return false;
        }
        path.push(module.to_owned());
        if imports.get(module).into_iter().flatten().any(|next| walk(imports, next, path, done)) {
            return true;
        }
        path.pop();
        done.insert(module.to_owned());
        false
    }
    let (mut path, mut done) = (Vec::new(), BTreeSet::new());
    imports.keys().any(|module| walk(imports, module, &mut path, &mut done)).then_some(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complaints(sources: &[(&str, &str)]) -> Vec<String> {
        let sources: Vec<_> = sources.iter().map(|(path, text)| (PathBuf::from(path), (*text).to_owned())).collect();
        let mut complaints = Vec::new();
        check_crate(&ENGINE, &sources, &mut complaints).unwrap();
        complaints
    }

    #[test]
    fn import_from_a_layer_above_is_allowed() {
        let sources = [
            ("types.rs", ""),
            ("state/record.rs", "use crate::types::Claim;\npub(crate) fn f() {}"),
            ("lib.rs", "pub use state::X;"),
        ];
        assert_eq!(complaints(&sources), Vec::<String>::new());
    }

    #[test]
    fn upward_import_is_refused_also_when_it_is_written_out() {
        let refused = ["engine/src/state/record.rs: imports upward, from policy"];
        let policy = ("policy/mod.rs", "");
        assert_eq!(complaints(&[policy, ("state/record.rs", "use crate::{policy::Plan};")]), refused);
        assert_eq!(complaints(&[policy, ("state/record.rs", "fn f() { crate::policy::plan() }")]), refused);
        assert_eq!(complaints(&[policy, ("state/record.rs", "use super::super::policy;")]), refused);
    }

    #[test]
    fn root_re_export_does_not_bypass_layers() {
        let found = complaints(&[("types.rs", ""), ("state/record.rs", "use crate::Claim;")]);
        assert_eq!(found, ["engine/src/state/record.rs: imports upward, from the crate's root"]);
    }

    #[test]
    fn import_cycle_inside_a_layer_is_refused() {
        let one = ("fold/one.rs", "use crate::fold::two::Two;");
        let two = ("fold/two.rs", "use super::one::One;");
        assert_eq!(
            complaints(&[one, two]),
            ["engine: files import each other in a circle: fold::one → fold::two → fold::one"]
        );
    }

    #[test]
    fn circle_between_folders_is_refused_in_any_crate_also_through_a_file() {
        let found = |list: &str| {
            let sources =
                [("a/one.rs", "use crate::list::ALL;"), ("b/two.rs", "use crate::a::one;"), ("list.rs", list)];
            let sources = [&sources[..], &[("a/mod.rs", ""), ("b/mod.rs", "")]].concat();
            let sources: Vec<_> =
                sources.iter().map(|(path, text)| (PathBuf::from(path), (*text).to_owned())).collect();
            let mut complaints = Vec::new();
            check_folders("ricci", &sources, &mut complaints).unwrap();
            complaints
        };
        assert_eq!(found("use super::b::two;"), ["ricci: folders import each other in a circle: a → list → b → a"]);
        assert_eq!(found(""), Vec::<String>::new());
    }

    #[test]
    fn handlers_share_code_only_through_files_without_handlers() {
        let found = |nodes: &str, panels: &str| {
            let table = "fn routes() { get(A, R, nodes::list); post(B, R, tasks::retry); }";
            let sources =
                [("http/mod.rs", table), ("http/nodes.rs", nodes), ("http/tasks.rs", ""), ("http/panels.rs", panels)];
            let mut complaints = Vec::new();
            check_handlers(&sources.map(|(path, text)| (PathBuf::from(path), text.to_owned())), &mut complaints)
                .unwrap();
            complaints
        };
        assert_eq!(found("use super::panels::panel;", ""), Vec::<String>::new());
        assert!(found("use super::tasks::panel;", "")[0].contains("http::nodes imports the handlers of http::tasks"));
        let circle = found("use super::panels::panel;", "use super::Table;");
        assert_eq!(circle, ["luci: files import each other in a circle: http → http::nodes → http::panels → http"]);
    }

    #[test]
    fn module_without_a_layer_is_refused() {
        assert_eq!(
            complaints(&[("helpers.rs", "")]),
            ["engine/src/helpers.rs: helpers belongs to no layer (xtask/src/checks/layers.rs)"]
        );
    }
}
