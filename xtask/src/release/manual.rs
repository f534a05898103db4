//! The texts of a release: its notes, the licences of its dependencies, and the documents as a site with search.
//! Sphinx makes the site, and fails on a link to a page, heading or picture that does not exist.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use super::key::{self, Key};
use super::repositories::NAME;
use crate::checks::licences;
use crate::packaging::build::VERSION;
use crate::{python, run};

const TOOLS: [&str; 3] = ["sphinx==9.0.4", "myst-parser==5.2.1", "furo==2025.12.19"];

const SETTINGS: [&str; 9] = [
    "project=luci and ricci",
    "extensions=myst_parser",
    "root_doc=README",
    "myst_heading_anchors=4",
    "highlight_language=none",
    "smartquotes=0",
    "html_theme=furo",
    "html_copy_source=0",
    "html_show_copyright=0",
];

/// luci contains it, but cargo does not list it.
const FONT: &str = "Inter (font): OFL-1.1\n";

/// In the commands of the documents, this stands for the address of the release.
const ADDRESS: &str = "$RELEASE_URL";

/// The first section of the change log, without its heading.
fn notes(changes: &str) -> Option<&str> {
    Some(changes.split("\n## ").nth(1)?.split_once('\n')?.1.trim_start())
}

pub(super) fn write_notices(folder: &Path) -> Result<()> {
    let changes = fs::read_to_string("CHANGELOG.md")?;
    fs::write(folder.join("NOTES.txt"), notes(&changes).context("CHANGELOG.md has no section")?)?;
    let tests = crate::gate::report::read();
    println!("{} See TESTS.txt.", tests.lines().next().unwrap_or_default());
    fs::write(folder.join("TESTS.txt"), tests)?;
    let crates: Vec<String> = licences::list()?.iter().map(|(name, licence)| format!("{name}: {licence}\n")).collect();
    Ok(fs::write(folder.join("DEPENDENCIES.txt"), crates.concat() + FONT)?)
}

/// Returns the folder of the site.
pub(super) fn build(stage: &Path, url: &str, key: &Key) -> Result<PathBuf> {
    let (source, site) = (stage.join("documents"), stage.join("manual"));
    let mut pages = vec![("downloads".to_owned(), downloads(url, key))];
    let mut manuals = String::from("# Manual pages\n\n```{toctree}\n:maxdepth: 1\n");
    for file in run::project_files()?.into_iter().filter(|file| !file.contains("/fixtures/")) {
        let path = Path::new(&file);
        match path.extension().and_then(|ending| ending.to_str()) {
            Some("md") => {
                pages.push((file.trim_end_matches(".md").to_owned(), for_release(&fs::read_to_string(path)?, url)))
            }
            Some("8") => {
                let name = path.file_stem().unwrap_or_default().display();
                let html = run::output("mandoc", &["-Thtml", "-Ofragment", &file])?;
                pages.push((format!("docs/man/{name}"), format!("# {name}(8)\n\n{}", with_headings(&html))));
                writeln!(manuals, "man/{name}")?;
            }
            // Only those that a document links to get into the site.
            _ => put(&source.join(path), &fs::read(path)?)?,
        }
    }
    pages.push(("docs/man".to_owned(), manuals + "```\n"));
    let names = pages.iter().map(|(name, _)| name.as_str()).filter(|name| !name.starts_with("docs/man/")).collect();
    let navigation = navigation(&fs::read_to_string("docs/README.md")?, names);
    for (name, text) in &pages {
        put(
            &source.join(format!("{name}.md")),
            [text.as_str(), if name == "README" { &navigation } else { "" }].concat().as_bytes(),
        )?;
    }
    let mut sphinx = Command::new(python::install(&TOOLS, "sphinx-build")?.join("bin/sphinx-build"));
    sphinx.args([
        "--quiet",
        "--isolated",
        "--fail-on-warning",
        "--define",
        &format!("html_title=luci and ricci {VERSION}"),
    ]);
    sphinx.args(SETTINGS.into_iter().flat_map(|setting| ["--define", setting]));
    let scorer = run::root().join("xtask/src/release/search_scorer.js");
    sphinx.args(["--define", &format!("html_search_scorer={}", scorer.display())]);
    run::command(sphinx.arg("--doctree-dir").args([&stage.join("doctrees"), &source, &site]))?;
    fs::copy(site.join("README.html"), site.join("index.html"))?;
    Ok(site)
}

/// A document tells the readers of the source to build the packages. A comment after that has the text for a release.
fn for_release(document: &str, url: &str) -> String {
    let mut parts = document.split("<!-- in the source -->\n");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        text += &part.split_once("<!-- in a release\n").map_or(part, |(_, rest)| rest).replacen("-->\n", "", 1);
    }
    text.replace(ADDRESS, url)
}

/// Turns the headings in the HTML of mandoc into Markdown, so that they get into the table of contents and the search.
fn with_headings(html: &str) -> String {
    let raw = |html: &str| format!("```{{raw}} html\n{}\n```\n", html.replace("</section>", "").trim());
    let mut sections = html.split("<section class=");
    // The first part is the running head, which only repeats the title.
    sections.next();
    let section = |section: &str| {
        let level = if section.starts_with("\"Sh\"") { "##" } else { "###" };
        let (heading, rest) = section.split_once("</a></h")?;
        let id = heading.split_once(" id=\"")?.1.split('"').next()?;
        let title = Vec::from_iter(heading.rsplit('>').next()?.split_whitespace()).join(" ");
        let body = rest.split_once('>')?.1.split("</div>\n<table class=\"foot\"").next()?;
        Some(format!("{level} {title}\n\n{}\n", raw(&format!("<span id=\"{id}\"></span>{body}"))))
    };
    sections.map(section).collect::<Option<String>>().unwrap_or_else(|| raw(html))
}

fn put(path: &Path, content: &[u8]) -> Result<()> {
    fs::create_dir_all(path.parent().context("a page has no folder")?)?;
    Ok(fs::write(path, content)?)
}

/// The side bar: the sections of the manual's index with the pages that they name first, then all other pages.
fn navigation(index: &str, mut pages: BTreeSet<&str>) -> String {
    let tree = |caption: &str, names: &[&str]| {
        format!("\n```{{toctree}}\n:hidden:\n:caption: {caption}\n{}\n```\n", names.join("\n"))
    };
    pages.remove("README");
    let mut take = |names: Vec<String>| Vec::from_iter(names.iter().filter_map(|name| pages.take(name.as_str())));
    let mut text = tree("Release", &take(["downloads", "CHANGELOG", "docs/README"].map(str::to_owned).into()));
    for (caption, rows) in index.split("\n## ").skip(1).filter_map(|section| section.split_once('\n')) {
        let targets = rows.lines().filter_map(|row| row.split_once("](")?.1.split([')', '#']).next());
        let paths = targets.map(|target| match target.trim_end_matches(".md") {
            target if let Some(above) = target.strip_prefix("../") => above.to_owned(),
            target => format!("docs/{target}"),
        });
        text += &tree(caption, &take(paths.collect()));
    }
    text + &tree("More", &Vec::from_iter(pages))
}

fn downloads(url: &str, key: &Key) -> String {
    let (file, fingerprint) = (key::FILE, &key.fingerprint);
    format!(
        "# Downloads

[Install](docs/guides/install.md) has the commands.

| file | contents |
|---|---|
| [{NAME}.sources]({url}/{NAME}.sources) | the apt repository, with its key |
| [{NAME}.repo]({url}/{NAME}.repo) | the dnf repository |
| [{file}]({url}/{file}) | the signing key, `{fingerprint}` |
| [SHA256SUMS]({url}/SHA256SUMS) | all packages with their checksums; [signature]({url}/SHA256SUMS.asc) |
| [NOTES.txt]({url}/NOTES.txt) | what has [changed](CHANGELOG.md) in the latest release |
| [TESTS.txt]({url}/TESTS.txt) | the tests on hosts that have not passed on its commit |
| [DEPENDENCIES.txt]({url}/DEPENDENCIES.txt) | the libraries in the programs, with their licences |
"
    )
}

/// Replaces the manual in the folder, and makes it the first page.
pub(super) fn publish(site: &Path, folder: &Path) -> Result<()> {
    let manual = folder.join("manual");
    if manual.exists() {
        fs::remove_dir_all(&manual)?;
    }
    run::command(Command::new("cp").arg("--recursive").args([site, &manual]))?;
    let page = "<!doctype html>\n<meta http-equiv=\"refresh\" content=\"0; url=manual/index.html\">\n\
                <title>luci and ricci</title>\n<a href=\"manual/index.html\">Manual</a>\n";
    Ok(fs::write(folder.join("index.html"), page)?)
}
