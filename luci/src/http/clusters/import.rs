//! Import from Heartbeat or Pacemaker: one form that reads the old files, previews the result, and creates the cluster.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::response::{IntoResponse, Redirect};
use backend::app::clusters::import::{Files, Format, ImportHost, translate_pacemaker};
use backend::app::{App, AppError, Principal};
use imports::heartbeat::{self, Folder, HeartbeatFiles};
use imports::pacemaker::{self, Input, PacemakerFiles};
use imports::{Answers, Import};
use model::conf;
use model::ids::NodeName;
use views::clusters::import::{HomeNode, ImportPage, ImportPreview, SourceForm};
use views::components::form_errors::FormErrors;
use views::components::node_row::NodeRowForm;

use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, form_errors, render, render_refused, shell};
use crate::http::session::PostedForm;

pub(in crate::http) async fn heartbeat_form(State(app): State<App>, who: Principal) -> Page {
    render(&empty_page(&app, who, Format::Heartbeat).await?)
}

pub(in crate::http) async fn pacemaker_form(State(app): State<App>, who: Principal) -> Page {
    render(&empty_page(&app, who, Format::Pacemaker).await?)
}

pub(in crate::http) async fn heartbeat_submit(State(app): State<App>, PostedForm { who, fields }: PostedForm) -> Page {
    Box::pin(submit(&app, empty_page(&app, who, Format::Heartbeat).await?, &fields)).await
}

pub(in crate::http) async fn pacemaker_submit(State(app): State<App>, PostedForm { who, fields }: PostedForm) -> Page {
    Box::pin(submit(&app, empty_page(&app, who, Format::Pacemaker).await?, &fields)).await
}

async fn empty_page(app: &App, who: Principal, format: Format) -> Result<ImportPage, PageError> {
    let shell = shell(app, who, format.title(), "clusters").await?;
    let files = sent_files(&Fields::default(), format);
    Ok(ImportPage { shell, files, source: SourceForm::default(), read: None, errors: FormErrors::default() })
}

fn sent_files(fields: &Fields, format: Format) -> Files {
    let [ha_cf, haresources, ldirectord_cf, cib_xml, corosync_conf] =
        ["ha-cf", "haresources", "ldirectord", "cib", "corosync"].map(|field| fields.raw(field).to_owned());
    match format {
        Format::Heartbeat => Files::Heartbeat(HeartbeatFiles { ha_cf, haresources, ldirectord_cf, cib_xml }),
        Format::Pacemaker => Files::Pacemaker(PacemakerFiles { cib_xml, corosync_conf }),
    }
}

/// The nodes from the files with their entered values, followed by any added nodes.
fn rows(fields: &Fields, files: &Files) -> Vec<(String, NodeRowForm)> {
    let sent: Vec<(String, NodeRowForm)> = fields
        .node_rows()
        .into_iter()
        .enumerate()
        .map(|(place, row)| (fields.text(&format!("old-{place}")).to_owned(), row))
        .collect();
    let old_nodes = match files {
        Files::Heartbeat(files) => heartbeat::old_nodes(&files.ha_cf),
        Files::Pacemaker(files) => pacemaker::old_nodes(files),
    };
    let mut rows: Vec<(String, NodeRowForm)> = old_nodes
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
fn homes(fields: &Fields, files: &Files) -> Vec<HomeNode> {
    let Files::Heartbeat(files) = files else { return Vec::new() };
    let chosen = |old: &str| {
        let place =
            (0..).map_while(|place| fields.optional(&format!("old-home-{place}"))).position(|sent| sent == old)?;
        fields.text(&format!("home-{place}")).parse().ok()
    };
    let unknown = heartbeat::unknown_homes(&files.ha_cf, &files.haresources);
    unknown.into_iter().map(|old| HomeNode { row: chosen(&old), old }).collect()
}

/// The new names of old nodes, and the added nodes.
fn node_changes(rows: &[(String, NodeRowForm)], homes: &[HomeNode]) -> (BTreeMap<String, String>, Vec<NodeName>) {
    let (old, added): (Vec<_>, Vec<_>) = rows.iter().partition(|(old, _)| !old.is_empty());
    let renamed = old.into_iter().filter(|(old, row)| !row.name.is_empty() && row.name != *old);
    let renamed = renamed.map(|(old, row)| (old.to_lowercase(), row.name.clone()));
    let named = |home: &HomeNode| Some((home.old.clone(), rows.get(home.row?)?.1.name.clone()));
    let added = added.into_iter().map(|(_, row)| NodeName::from(row.name.as_str()));
    (renamed.chain(homes.iter().filter_map(named)).collect(), added.collect())
}

async fn import(files: &Files, rows: &[(String, NodeRowForm)], homes: &[HomeNode], answers: &Answers) -> Import {
    let (renamed, added) = node_changes(rows, homes);
    match files.clone() {
        Files::Heartbeat(files) => heartbeat::import_with(&Folder { renamed, added, ..files.into() }, answers),
        Files::Pacemaker(files) => {
            translate_pacemaker(Input { files, renamed, added, answers: answers.clone(), keeps_node_ids: false }).await
        }
    }
}

async fn preview(fields: &Fields, files: &Files) -> ImportPreview {
    let rows = rows(fields, files);
    let homes = homes(fields, files);
    let answers = Answers(fields.prefixed("answer-").into_iter().collect());
    let import = import(files, &rows, &homes, &answers).await;
    let conf = import.document.as_ref().map(conf::Document::print);
    let named = || conf::load_view(conf.as_deref()?).map(|conf| conf.name.to_string());
    let name = fields.optional("name").or_else(named).unwrap_or_default();
    ImportPreview {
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
async fn query_node(app: &App, fields: &Fields, page: &mut ImportPage) -> Result<(), AppError> {
    let port = fields.number("port", "the port")?.unwrap_or(management::wire::api::PORT);
    let source = ImportHost { host: page.source.host.clone(), port };
    let Some(fingerprint) = &page.source.fingerprint else {
        page.source.fingerprint = Some(app.source_fingerprint(&source).await?);
        return Ok(());
    };
    let format = page.files.format();
    page.files = app.read_old_files(&page.shell.who, format, &source, fingerprint, fields.pair_secret(0)).await?;
    page.read = Some(preview(&Fields::default(), &page.files).await);
    Ok(())
}

async fn read_from_node(app: &App, mut page: ImportPage, fields: &Fields) -> Page {
    let host = fields.text("host").to_owned();
    let port = fields.text("port").to_owned();
    page.source = SourceForm { host, port, fingerprint: fields.optional("fingerprint") };
    match query_node(app, fields, &mut page).await {
        Ok(()) => render(&page),
        Err(error @ (AppError::Ricci(_) | AppError::Invalid { .. })) => {
            render_refused(&ImportPage { errors: FormErrors(vec![("form".into(), error.text())]), ..page })
        }
        Err(error) => Err(error.into()),
    }
}

async fn submit(app: &App, mut page: ImportPage, fields: &Fields) -> Page {
    if fields.text("do") == "read" {
        return read_from_node(app, page, fields).await;
    }
    let format = page.files.format();
    page.files = sent_files(fields, format);
    let mut read = preview(fields, &page.files).await;
    match fields.text("do") {
        word @ ("create" | "take-over") => {
            let who = &page.shell.who;
            let imported = (format, &read.import);
            let begin = async {
                if let ("take-over", Files::Pacemaker(files)) = (word, &page.files) {
                    let previewed = (files.clone(), &read.answers);
                    return app.take_over(who, Some(&read.name), fields.node_entries()?, previewed).await;
                }
                app.create_from_import(who, &read.name, fields.node_entries()?, imported, read.rest).await
            };
            let begun = begin.await;
            match begun {
                Ok(task) => return Ok(Redirect::to(&format!("/tasks/{task}")).into_response()),
                Err(error) => page.errors = form_errors(error)?,
            }
        }
        "more" => read.rows.push((String::new(), NodeRowForm::empty())),
        _ => {}
    }
    page.read = Some(read);
    if page.errors.any() { render_refused(&page) } else { render(&page) }
}
