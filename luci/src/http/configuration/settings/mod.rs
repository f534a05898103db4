//! The settings pages: quorum, network, logging, fence daemon and resource manager. Each page has several forms. A
//! submitted form is saved as a version or as a change in the user's draft.

mod edits;
mod sections;

use axum::extract::State;
use model::conf::Finding;

use super::conf::{WorkingConf, frame, known};
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, at, render, snapshot};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::session::PostedForm;
use backend::app::{App, AppError, FieldError, Principal, errors_of};
use backend::repo::clusters::Cluster;
use edits::{edits, message};
use sections::{addresses, connectivity, links, logging, qdevice, votes};
use views::components::fields::Group;
use views::components::form_errors::{FormErrors, explain};
use views::configuration::settings::{CMAN, FENCE_DAEMON, PAGES, QuorumCard, RM, SectionForm, SettingsPage, TOTEM};
use views::health::detection::detection;

/// A page of settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SettingsTab {
    Quorum,
    Network,
    Connectivity,
    Logging,
    FenceDaemon,
    Rgmanager,
}

impl SettingsTab {
    /// Path segment and name.
    fn words(self) -> (&'static str, &'static str) {
        PAGES[self as usize]
    }

    fn sections(self, known: &WorkingConf) -> Vec<SectionForm> {
        let of = |element: &str| known.attributes(&format!("/cluster/{element}"));
        match self {
            Self::Quorum => vec![
                SectionForm::new("cman", "Cluster votes", "", vec![Group::new("", "", CMAN, &of("cman"))]),
                votes(&known.conf),
                qdevice(&known.document, &of("qdevice")),
            ],
            Self::Network => vec![
                SectionForm::new(
                    "totem",
                    "Timeouts",
                    "Longer timeouts tolerate longer network interruptions but delay failover. Units are allowed: 10s, 500ms.",
                    vec![Group::new("", "", TOTEM, &of("totem"))],
                ),
                addresses(&known.conf),
                links(&known.document, &of("cman")),
            ],
            Self::Connectivity => vec![connectivity(&known.document, &of("rm/connectivity"))],
            Self::Logging => vec![logging(&known.document, &of("logging"), &of("rm"), &known.conf)],
            Self::FenceDaemon => vec![SectionForm::new(
                "fence_daemon",
                "Fence daemon",
                "",
                vec![Group::new("", "", FENCE_DAEMON, &of("fence_daemon"))],
            )],
            Self::Rgmanager => {
                vec![SectionForm::new("rm", "Resource manager", "", vec![Group::new("", "", RM, &of("rm"))])]
            }
        }
    }
}

async fn page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    room: SettingsTab,
    sent: Option<(&Fields, FormErrors)>,
) -> Result<SettingsPage, PageError> {
    let known = known(app, &who, &cluster.name).await?;
    let (address, title) = room.words();
    let mut sections = room.sections(&known);
    let was_sent =
        |section: &&SectionForm| sent.as_ref().is_some_and(|(fields, _)| section.id == fields.text("section"));
    let open = sections.iter().find(was_sent).or(sections.first()).map_or("", |section| section.id);
    let errors = match sent {
        None => FormErrors::default(),
        Some((fields, errors)) => {
            for section in sections.iter_mut().filter(|section| section.id == fields.text("section")) {
                show_again(section, fields);
            }
            errors
        }
    };
    let (shell, head) = frame(app, who, &known.cluster, "configure").await?;
    Ok(SettingsPage {
        shell,
        head,
        room: address,
        title,
        quorum: (room == SettingsTab::Quorum).then(|| QuorumCard::new(&known.conf)),
        detection: (room == SettingsTab::Network).then(|| detection(&known.conf, &snapshot(app, &known.cluster))),
        sections,
        open,
        base: known.base(),
        cluster: known.cluster.name,
        errors,
    })
}

/// The submitted values, so that they are not lost after an error.
fn show_again(section: &mut SectionForm, fields: &Fields) {
    for field in section.groups.iter_mut().flat_map(|group| &mut group.fields) {
        field.value = fields.text(&field.id()).to_owned();
    }
    for (row, (_, value)) in section.nodes.iter_mut().enumerate() {
        *value = fields.text(&format!("node-{row}-value")).to_owned();
    }
    for (row, (name, program)) in section.programs.iter_mut().flatten().enumerate() {
        *name = fields.text(&format!("heuristic-{row}-name")).to_owned();
        *program = fields.text(&format!("heuristic-{row}-program")).to_owned();
    }
    if let Some(targets) = &mut section.targets {
        *targets = sections::sent_targets(fields);
    }
}

/// Maps validation errors to the matching form fields.
fn at_fields(error: AppError, section: &str) -> AppError {
    let AppError::Findings(findings) = error else { return error };
    let at_field = |finding: &Finding| {
        let (element, attribute) = finding.place.path.rsplit_once("/@")?;
        let prefix = match element.strip_prefix("/cluster/")? {
            name if name == section => "",
            "cman" if section == "links" => "",
            "rm/connectivity" if section == "connectivity" => "",
            "logging" => "all-",
            "logging/logging_daemon[@name='corosync']" => "corosync-",
            "logging/logging_daemon[@name='rgmanager']" => "rgmanager-",
            "rm" if section == "logging" => "rm-",
            _ => return None,
        };
        Some(format!("a-{prefix}{attribute}"))
    };
    let fields = errors_of(&findings)
        .map(|finding| FieldError::new(at_field(finding).unwrap_or_else(|| "form".into()), explain(finding)));
    AppError::Invalid { fields: fields.collect() }
}

async fn show(app: App, who: Principal, cluster: &Cluster, room: SettingsTab) -> Page {
    render(&page(&app, who, cluster, room, None).await?)
}

async fn set(app: App, cluster: &Cluster, room: SettingsTab, PostedForm { who, fields }: PostedForm) -> Page {
    let section = fields.text("section").to_owned();
    let result = match fields.base() {
        Ok(base) => {
            app.change_conf(&who, cluster, base, message(&section, &fields), |current| edits(&fields, current)).await
        }
        Err(error) => Err(error),
    };
    let to = at(cluster, &format!("/configure/{}", room.words().0));
    let next =
        result.map(|done| NextPage::version(to, "Settings saved", done)).map_err(|error| at_fields(error, &section));
    respond(&app, who, next, |who, errors| page(&app, who, cluster, room, Some((&fields, errors)))).await
}

pub(in crate::http) async fn quorum(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    show(app, who, &cluster, SettingsTab::Quorum).await
}

pub(in crate::http) async fn set_quorum(State(app): State<App>, cluster: Cluster, posted: PostedForm) -> Page {
    set(app, &cluster, SettingsTab::Quorum, posted).await
}

pub(in crate::http) async fn network(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    show(app, who, &cluster, SettingsTab::Network).await
}

pub(in crate::http) async fn set_network(State(app): State<App>, cluster: Cluster, posted: PostedForm) -> Page {
    set(app, &cluster, SettingsTab::Network, posted).await
}

pub(in crate::http) async fn connectivity_settings(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    show(app, who, &cluster, SettingsTab::Connectivity).await
}

pub(in crate::http) async fn set_connectivity(State(app): State<App>, cluster: Cluster, posted: PostedForm) -> Page {
    set(app, &cluster, SettingsTab::Connectivity, posted).await
}

pub(in crate::http) async fn log_settings(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    show(app, who, &cluster, SettingsTab::Logging).await
}

pub(in crate::http) async fn set_logging(State(app): State<App>, cluster: Cluster, posted: PostedForm) -> Page {
    set(app, &cluster, SettingsTab::Logging, posted).await
}

pub(in crate::http) async fn fence_daemon(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    show(app, who, &cluster, SettingsTab::FenceDaemon).await
}

pub(in crate::http) async fn set_fence_daemon(State(app): State<App>, cluster: Cluster, posted: PostedForm) -> Page {
    set(app, &cluster, SettingsTab::FenceDaemon, posted).await
}

pub(in crate::http) async fn rgmanager(State(app): State<App>, who: Principal, cluster: Cluster) -> Page {
    show(app, who, &cluster, SettingsTab::Rgmanager).await
}

pub(in crate::http) async fn set_rgmanager(State(app): State<App>, cluster: Cluster, posted: PostedForm) -> Page {
    set(app, &cluster, SettingsTab::Rgmanager, posted).await
}
