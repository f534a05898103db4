//! One form for the fencing of all nodes: what they are, their devices with one login,
//! the watchdog behind them, and a test. Also the choice to do without fencing.

use std::collections::BTreeMap;

use axum::extract::{Query, State};
use backend::app::clusters::setup::check_host_name;
use backend::app::configuration::conf::CurrentConf;
use backend::app::{App, AppError, FieldError, Principal};
use backend::repo::clusters::Cluster;
use management::setup::fencing::{self, PowerDevice};
use management::setup::guest_token;
use management::setup::platforms::{NodePlatform, PLATFORMS, PlatformRow, add_defaults, proposal};
use model::agents::sbd;
use model::conf::cluster::watchdog;
use model::conf::cluster::without_fencing::set_token;
use model::conf::edit::{Attributes, Edit};
use model::conf::types::{Conf, Node};
use model::sentence;
use procedures::fence_tests::Depth;
use serde::Deserialize;
use views::components::form_errors::FormErrors;
use views::fencing::fence_devices::setup::{BoardRow, FenceSetupPage, TEST, login_fields, options_of};

use super::fenced_nodes::{self, has_no_device};
use super::plugs_form::{PlugForm, power_agents};
use crate::http::configuration::conf::{WorkingConf, frame, known};
use crate::http::layout::error::PageError;
use crate::http::layout::forms::Fields;
use crate::http::layout::page::{Page, at, render};
use crate::http::layout::submit::{NextPage, respond};
use crate::http::session::PostedForm;

const NO_FENCING: &str = "none";

fn unfenced(conf: &Conf) -> impl Iterator<Item = &Node> {
    conf.nodes.iter().filter(|node| has_no_device(node))
}

/// sbd and rgmanager cannot use the same watchdog.
fn is_watchdog_free(conf: &Conf) -> bool {
    conf.fence_devices.iter().all(|device| ![watchdog::AGENT, sbd::AGENT].contains(&device.agent.as_str()))
}

fn address_field(node: &Node) -> String {
    format!("address-{}", node.name)
}

/// The answer to "What are your nodes?".
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(in crate::http) struct Choice {
    nodes: String,
    agent: String,
    /// `none` for the set-up without fencing.
    fencing: String,
}

impl Choice {
    fn row(&self) -> Option<&'static PlatformRow> {
        PLATFORMS.iter().find(|row| row.key == self.nodes)
    }
}

fn names(conf: &Conf) -> Vec<model::ids::NodeName> {
    unfenced(conf).map(|node| node.name.clone()).collect()
}

/// The cost includes the wait for the watchdog if the form adds one.
fn guest_token_cost(working: &WorkingConf, adds_watchdog: bool) -> Option<sentence::Text> {
    let edits = fencing::edits(&working.document, &[], adds_watchdog.then(Attributes::new).as_ref());
    let planned = procedures::check_edits(&working.document.print(), &edits).ok();
    guest_token::cost(planned.as_ref().unwrap_or(&working.conf)).map(Into::into)
}

async fn page(
    app: &App,
    who: Principal,
    cluster: &Cluster,
    (choice, sent, plugs): (&Choice, Option<&Fields>, Option<PlugForm>),
    errors: FormErrors,
) -> Result<FenceSetupPage, PageError> {
    let known = known(app, &who, &cluster.name).await?;
    let conf = &known.conf;
    let hardware = app.fence_hardware(cluster).await?;
    let row = |node: &Node| {
        let field = address_field(node);
        let own = hardware.get(&node.name).and_then(|it| it.board.clone());
        let address = sent.map_or_else(|| own.clone().unwrap_or_default(), |fields| fields.text(&field).to_owned());
        BoardRow { node: node.name.to_string(), is_own: own.as_ref() == Some(&address), field, address }
    };
    let lacking = hardware.iter().filter(|(_, it)| !it.has_watchdog).map(|(node, _)| node.as_str());
    let without_watchdog = Vec::from_iter(lacking).join(", ");
    let has_watchdogs = without_watchdog.is_empty() && hardware.len() == conf.nodes.len();
    let text = |name: &str| sent.map(|fields| fields.text(name).to_owned()).unwrap_or_default();
    let proposed = proposal(hardware.values());
    let platform = choice.row().or(proposed.filter(|_| sent.is_none())).unwrap_or(&PLATFORMS[0]);
    let plugs = match plugs {
        None => PlugForm::new(app, cluster, (platform, &choice.agent), names(conf)).await?,
        read => read,
    };
    let (places, lists_guests) = plugs.as_ref().map(|it| (it.places(), it.lists_guests())).unwrap_or_default();
    let (agent, [login, options]) =
        plugs.map_or_else(|| (text("agent"), login_fields(text)), |it| (it.agent, [it.login, it.options]));
    let problems = hardware.values().filter_map(|it| it.watchdog_problem.clone());
    let watchdog_problems = problems.map(|[cause, remedy]| (cause.into(), remedy.into())).collect();
    let installed =
        if platform.platform == NodePlatform::Switch { power_agents(app, cluster).await? } else { Vec::new() };
    let adds_hypervisor = guest_token::is_hypervisor(Some(platform.platform));
    // Otherwise the watchdog needs the consent on its own page.
    let is_safe = has_watchdogs && (adds_hypervisor || hardware.values().all(|it| !it.is_guest));
    let watchdog = is_watchdog_free(conf).then(|| sent.map_or(is_safe, |fields| fields.checked("watchdog")));
    let gets_guest_token = (adds_hypervisor && !conf.has_hypervisors())
        || (guest_token::is_hypervisor(proposed.map(|it| it.platform)) && !conf.has_fence_methods());
    let guest_token_cost = gets_guest_token.then(|| guest_token_cost(&known, watchdog == Some(true))).flatten();
    let (shell, head) = frame(app, who, cluster, "fence-devices").await?;
    Ok(FenceSetupPage {
        root: at(cluster, ""),
        base: known.base(),
        lacks_fencing: !conf.has_fence_methods(),
        without_fencing: choice.fencing == NO_FENCING && !conf.has_fence_methods(),
        waiting_services: Vec::from_iter(conf.services_that_wait_for_fencing().map(|it| it.name.bare())).join(", "),
        guest_token_cost,
        platform,
        proposed: proposed.map_or("", |row| row.key),
        installed,
        places,
        lists_guests,
        watchdog_problems,
        agent,
        login,
        options,
        boards: unfenced(conf).map(row).collect(),
        watchdog,
        needs_witness: watchdog::allows_two_quorums(conf),
        without_watchdog,
        power_cycle: (conf.services.is_empty() && shell.draft.is_none()).then(|| !text("power").is_empty()),
        shell,
        head,
        errors,
    })
}

pub(in crate::http) async fn form(
    State(app): State<App>,
    who: Principal,
    cluster: Cluster,
    Query(choice): Query<Choice>,
) -> Page {
    render(&page(&app, who, &cluster, (&choice, None, None), FormErrors::default()).await?)
}

/// The attributes that all devices share.
fn read_login(fields: &Fields, agent: &str, wrong: &mut Vec<FieldError>) -> Attributes {
    let mut attributes: Attributes = fields.prefixed("a-").into_iter().filter(|(_, value)| !value.is_empty()).collect();
    for name in ["username", "password"] {
        if attributes.remove(name).is_none() {
            wrong.push(FieldError::new(format!("a-{name}"), "enter the user name and the password of the BMCs"));
        }
    }
    for name in attributes.keys().filter(|name| !options_of(agent).contains(&name.as_str())) {
        wrong.push(FieldError::new(format!("a-{name}"), sentence!("{agent} has no option {name}", agent, name)));
    }
    if attributes.get("cipher").is_some_and(|cipher| cipher.parse::<u8>().is_err()) {
        wrong.push(FieldError::new("a-cipher", "enter the number of a cipher suite, such as 3 or 17"));
    }
    attributes.insert("username".into(), fields.text("a-username").into());
    attributes.insert("password".into(), fields.raw("a-password").into());
    add_defaults(agent, &mut attributes);
    attributes
}

fn check_addresses(fields: &Fields, conf: &Conf, wrong: &mut Vec<FieldError>) {
    let mut owners = BTreeMap::new();
    for node in unfenced(conf) {
        let field = address_field(node);
        let address = fields.text(&field);
        if let Err(error) = check_host_name(&field, address) {
            wrong.push(error);
        } else if let Some(other) = owners.insert(address.to_lowercase(), &node.name) {
            let text = sentence!("{other} already has this BMC address; enter a different one for each node", other);
            wrong.push(FieldError::new(field, text));
        }
    }
}

/// A board for each node that has no device.
fn boards(conf: &Conf, fields: &Fields) -> Result<Vec<PowerDevice>, AppError> {
    let agent = PLATFORMS[0].agents.iter().copied().find(|agent| *agent == fields.text("agent"));
    let agent = agent.ok_or_else(|| AppError::field("agent", "choose the type of the BMCs"))?;
    let mut wrong = Vec::new();
    let login = read_login(fields, agent, &mut wrong);
    check_addresses(fields, conf, &mut wrong);
    if !wrong.is_empty() {
        return Err(AppError::Invalid { fields: wrong });
    }
    let board = |node: &Node| {
        let mut attributes = login.clone();
        attributes.insert("ip".into(), fields.text(&address_field(node)).into());
        PowerDevice::board(&node.name, agent, attributes)
    };
    Ok(unfenced(conf).map(board).collect())
}

/// The devices become the first method of their nodes, and the watchdog the last method of every node.
fn edits(
    current: &CurrentConf,
    fields: &Fields,
    devices: &[PowerDevice],
    platform: Option<NodePlatform>,
) -> Result<Vec<Edit>, AppError> {
    let conf = current.loaded.conf.as_ref();
    let conf = conf.ok_or_else(|| AppError::Conflict("correct the errors in cluster.conf first".into()))?;
    let watchdog = (fields.checked("watchdog") && is_watchdog_free(conf)).then(Attributes::new);
    let mut edits = fencing::edits(&current.loaded.document, devices, watchdog.as_ref());
    edits.extend(guest_token::with_edits_ms(&current.loaded.document, &edits, platform).map(set_token));
    Ok(edits)
}

/// Records the choice, and continues with the first service.
async fn save_without_fencing(app: &App, who: Principal, working: &WorkingConf, fields: &Fields) -> Page {
    let cluster = &working.cluster;
    let next = async {
        if working.conf.has_fence_methods() {
            return Err(AppError::Conflict(
                "you cannot choose a setup without fencing, because fence methods are already configured for \
                     this cluster"
                    .into(),
            ));
        }
        let to = at(cluster, "/add-service");
        let Some(edit) = working.conf.choose_no_fencing() else { return Ok(NextPage::Page(to)) };
        let message = sentence!("set up without fencing");
        let done = app.change_conf(&who, cluster, fields.base()?, &message, |_| Ok(vec![edit])).await?;
        Ok(NextPage::version(to, sentence!("Set up without fencing"), done))
    };
    let next = Box::pin(next).await;
    let choice = Choice { fencing: NO_FENCING.to_owned(), ..Choice::default() };
    respond(app, who, next, |who, errors| page(app, who, cluster, (&choice, None, None), errors)).await
}

/// Errors of the configuration are left to the change itself.
async fn test_first(app: &App, working: &WorkingConf, devices: &[PowerDevice]) -> Result<(), AppError> {
    let edits = fencing::edits(&working.document, devices, None);
    let Ok(mut planned) = procedures::check_edits(&working.document.print(), &edits) else { return Ok(()) };
    let new = names(&working.conf);
    planned.nodes.retain(|node| new.contains(&node.name));
    let problem = app.first_device_problem(&working.cluster, &planned.nodes).await;
    problem.map_or(Ok(()), |text| Err(AppError::field(TEST, text)))
}

pub(in crate::http) async fn save(
    State(app): State<App>,
    cluster: Cluster,
    PostedForm { who, fields }: PostedForm,
) -> Page {
    let working = known(&app, &who, &cluster.name).await?;
    if fields.text("fencing") == NO_FENCING {
        return Box::pin(save_without_fencing(&app, who, &working, &fields)).await;
    }
    let conf = &working.conf;
    let choice =
        Choice { nodes: fields.text("nodes").to_owned(), agent: fields.text("agent").to_owned(), ..Choice::default() };
    let mut plugs =
        PlugForm::new(&app, &cluster, (choice.row().unwrap_or(&PLATFORMS[0]), &choice.agent), names(conf)).await?;
    let devices = match &mut plugs {
        Some(form) => Box::pin(form.read(&app, &cluster, &fields)).await.transpose(),
        None => Some(boards(conf, &fields)),
    };
    let shown = (&choice, Some(&fields), plugs);
    let Some(devices) = devices else {
        return render(&Box::pin(page(&app, who, &cluster, shown, FormErrors::default())).await?);
    };
    let result = async {
        let devices = devices?;
        if !fields.checked("untested") {
            Box::pin(test_first(&app, &working, &devices)).await?;
        }
        let nodes: Vec<String> = unfenced(conf).map(|node| node.name.to_string()).collect();
        let message = sentence!("fencing of {nodes} set up", nodes = nodes.join(", "));
        let platform = proposal(Box::pin(app.fence_hardware(&cluster)).await?.values()).map(|row| row.platform);
        let done = app
            .change_conf(&who, &cluster, fields.base()?, &message, |current| {
                edits(current, &fields, &devices, platform)
            })
            .await?;
        // With services, a power cycle needs its own confirmation.
        let depth =
            if fields.checked("power") && conf.services.is_empty() { Depth::EveryMethod } else { Depth::Checks };
        Ok(fenced_nodes::test(&app, &who, &cluster, (&nodes, depth), (sentence!("Fencing set up"), done)).await)
    };
    let next = Box::pin(result).await;
    respond(&app, who, next, |who, errors| page(&app, who, &cluster, shown, errors)).await
}
