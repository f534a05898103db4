//! Import from Heartbeat: one form that reads the old files, previews the result, and creates the cluster.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::response::{IntoResponse, Redirect};
use imports::Import;
use imports::heartbeat::{self, Answers, Folder, HeartbeatFiles};
use shared::conf;
use shared::ids::NodeName;

use super::forms::Fields;
use super::pages::{Page, form_errors, render, render_refused, shell};
use super::session::Posted;
use crate::app::heartbeat::Source;
use crate::app::{App, AppError, Who};
use crate::views::form_errors::FormErrors;
use crate::views::heartbeat::{HeartbeatPage, Home, Read, SourceForm};
use crate::views::node_row::NodeRowForm;

const TITLE: &str = "Import from Heartbeat";

pub(super) async fn form(State(app): State<App>, who: Who) -> Page {
    let shell = shell(&app, who, TITLE, "clusters").await?;
    let (files, source) = (HeartbeatFiles::default(), SourceForm::default());
    render(&HeartbeatPage { shell, files, source, read: None, errors: FormErrors::default() })
}

fn sent_files(fields: &Fields) -> HeartbeatFiles {
    let [ha_cf, haresources, ldirectord_cf, cib_xml] =
        ["ha-cf", "haresources", "ldirectord", "cib"].map(|field| fields.raw(field).to_owned());
    HeartbeatFiles { ha_cf, haresources, ldirectord_cf, cib_xml }
}

/// The nodes from the files with their entered values, followed by any added nodes.
fn rows(fields: &Fields, ha_cf: &str) -> Vec<(String, NodeRowForm)> {
    let sent: Vec<(String, NodeRowForm)> = fields
        .node_rows()
        .into_iter()
        .enumerate()
        .map(|(place, row)| (fields.text(&format!("old-{place}")).to_owned(), row))
        .collect();
    let mut rows: Vec<(String, NodeRowForm)> = heartbeat::old_nodes(ha_cf)
        .into_iter()
        .map(|old| {
            let known = sent.iter().find(|(name, _)| *name == old).map(|(_, row)| row.clone());
            let row = known.unwrap_or_else(|| NodeRowForm { name: old.clone(), ..NodeRowForm::empty() });
            (old, row)
        })
        .collect();
    rows.extend(sent.into_iter().filter(|(old, row)| old.is_empty() && !row.name.is_empty()));
    rows
}

/// Home nodes that appear only in `haresources`, each with its selected row.
fn homes(fields: &Fields, files: &HeartbeatFiles) -> Vec<Home> {
    let chosen = |old: &str| {
        let place =
            (0..).map_while(|place| fields.optional(&format!("old-home-{place}"))).position(|sent| sent == old)?;
        fields.text(&format!("home-{place}")).parse().ok()
    };
    let unknown = heartbeat::unknown_homes(&files.ha_cf, &files.haresources);
    unknown.into_iter().map(|old| Home { row: chosen(&old), old }).collect()
}

fn import(files: &HeartbeatFiles, rows: &[(String, NodeRowForm)], homes: &[Home], answers: &Answers) -> Import {
    let (old, added): (Vec<_>, Vec<_>) = rows.iter().partition(|(old, _)| !old.is_empty());
    let renamed = old.into_iter().filter(|(old, row)| !row.name.is_empty() && row.name != *old);
    let renamed = renamed.map(|(old, row)| (old.clone(), row.name.clone()));
    let named = |home: &Home| Some((home.old.clone(), rows.get(home.row?)?.1.name.clone()));
    let folder = Folder {
        renamed: renamed.chain(homes.iter().filter_map(named)).collect::<BTreeMap<_, _>>(),
        added: added.into_iter().map(|(_, row)| NodeName::from(row.name.as_str())).collect(),
        ..files.clone().into()
    };
    heartbeat::import_with(&folder, answers)
}

fn preview(fields: &Fields, files: &HeartbeatFiles) -> Read {
    let rows = rows(fields, &files.ha_cf);
    let homes = homes(fields, files);
    let answers = Answers(fields.prefixed("answer-").into_iter().collect());
    let import = import(files, &rows, &homes, &answers);
    let conf = import.document.as_ref().map(conf::Document::print);
    let named = || conf::load_view(conf.as_deref()?).map(|conf| conf.name.to_string());
    let name = fields.optional("name").or_else(named).unwrap_or_default();
    Read {
        import,
        conf,
        rest: fields.checked("rest"),
        name,
        same_secret: fields.checked("same-secret"),
        rows,
        homes,
        answers,
    }
}

/// The first submission gets the fingerprint of the node; the second one confirms it and reads the files.
async fn query_node(app: &App, fields: &Fields, page: &mut HeartbeatPage) -> Result<(), AppError> {
    let port = fields.number("port", "the port")?.unwrap_or(management::api::PORT);
    let source = Source { host: page.source.host.clone(), port };
    let Some(fingerprint) = &page.source.fingerprint else {
        page.source.fingerprint = Some(app.source_fingerprint(&source).await?);
        return Ok(());
    };
    page.files = app.read_heartbeat(&page.shell.who, &source, fingerprint, fields.pair_secret(0)).await?;
    page.read = Some(preview(&Fields::default(), &page.files));
    Ok(())
}

async fn read_from_node(app: &App, who: Who, fields: &Fields) -> Page {
    let (host, port) = (fields.text("host").to_owned(), fields.text("port").to_owned());
    let source = SourceForm { host, port, fingerprint: fields.optional("fingerprint") };
    let shell = shell(app, who, TITLE, "clusters").await?;
    let mut page =
        HeartbeatPage { shell, files: HeartbeatFiles::default(), source, read: None, errors: FormErrors::default() };
    match query_node(app, fields, &mut page).await {
        Ok(()) => render(&page),
        Err(error @ (AppError::Ricci(_) | AppError::Invalid { .. })) => {
            render_refused(&HeartbeatPage { errors: FormErrors(vec![("form".into(), error.text())]), ..page })
        }
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn submit(State(app): State<App>, Posted { who, fields }: Posted) -> Page {
    if fields.text("do") == "read" {
        return read_from_node(&app, who, &fields).await;
    }
    let files = sent_files(&fields);
    let mut read = preview(&fields, &files);
    let mut errors = FormErrors::default();
    match fields.text("do") {
        "create" => {
            let create = async {
                app.create_from_heartbeat(&who, &read.name, fields.node_entries()?, &read.import, read.rest).await
            };
            match create.await {
                Ok(task) => return Ok(Redirect::to(&format!("/tasks/{task}")).into_response()),
                Err(error) => errors = form_errors(error)?,
            }
        }
        "more" => read.rows.push((String::new(), NodeRowForm::empty())),
        _ => {}
    }
    let shell = shell(&app, who, TITLE, "clusters").await?;
    let page = HeartbeatPage { shell, files, source: SourceForm::default(), read: Some(read), errors };
    if page.errors.any() { render_refused(&page) } else { render(&page) }
}
