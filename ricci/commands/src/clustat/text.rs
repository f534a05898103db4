//! Text output of `clustat`. Scripts parse these columns (rhel6.md#clustat-text): never change them. Information
//! about pending fencing follows after a blank line.

use std::fmt::Write as _;

use model::ids::NodeName;
use model::rhel6_text::ServiceState;
use model::status::{
    ClientCheckStatus, FenceAttempt, FenceDeviceRun, FencingStatus, FencingStep, NodeStatus, Reason, ServiceStatus,
};

use super::page::{Page, runs_rgmanager};

/// Colors for errors and for temporary or partial states.
pub(super) const RED: &str = "31";
pub(super) const YELLOW: &str = "33";

const STATE_WIDTH: usize = 14;
const NAME_WIDTH_MAX: usize = 64;

/// Maximum number of waiting services to list by name.
const WAITING_NAMED: usize = 8;

/// The whole page.
pub fn render_text(page: &Page<'_>) -> String {
    let mut out = String::new();
    if page.shows_cluster() {
        render_head(&mut out, page);
    }
    if page.shows_nodes() {
        if page.status.nodes.is_empty() {
            line(&mut out, "Membership information not available");
        } else {
            render_nodes(&mut out, page);
        }
    }
    if page.shows_services() {
        if page.shows_nodes() {
            out.push('\n');
        }
        if page.long {
            render_services_long(&mut out, page)
        } else {
            render_services(&mut out, page)
        }
        // Scripts read the last line of the short format for one service.
        if page.long || page.only_service.is_none() {
            super::databases::render(&mut out, page);
            super::folders::render(&mut out, page);
        }
    }
    if page.shows_cluster() {
        if page.device_silent {
            render_silent_device(&mut out, page);
        }
        render_fencing(&mut out, page);
        render_watchdogs(&mut out, page);
        render_connectivity(&mut out, page);
        render_failed_checks(&mut out, page);
        render_readiness(&mut out, page);
        render_next_attempts(&mut out, page);
        render_locks(&mut out, page);
        render_alarms(&mut out, page);
    }
    out
}

fn render_alarms(out: &mut String, page: &Page<'_>) {
    for alarm in page.status.nodes.iter().flat_map(|node| &node.alarms) {
        out.push('\n');
        line(out, &format!("Alarm: {}", tinted(page, &alarm.cause.text(), Some(RED))));
        line(out, &format!("  What to do   : {}", alarm.remedy));
    }
}

fn render_silent_device(out: &mut String, page: &Page<'_>) {
    out.push('\n');
    line(out, &format!("Quorum device: {}", tinted(page, "no vote", Some(RED))));
    line(
        out,
        "  What to do   : Start it on every node with: systemctl start corosync-qdevice. If it runs, check the host of qnetd",
    );
}

fn render_locks(out: &mut String, page: &Page<'_>) {
    let locks = &page.locks;
    if locks.lockspaces.is_empty() {
        return;
    }
    let state = |is_running| if is_running { "running" } else { "not running" };
    out.push('\n');
    line(out, &format!("Lock managers: dlm {}, lvmlockd {}", state(locks.dlm_running), state(locks.lvmlockd_running)));
    for space in &locks.lockspaces {
        let (text, color) =
            if space.blocked { ("blocked, waiting for fencing or quorum", Some(RED)) } else { ("working", None) };
        line(out, &format!("  {:<12} : {}", space.name, tinted(page, text, color)));
    }
}

fn render_head(out: &mut String, page: &Page<'_>) {
    line(out, &format!("Cluster Status for {} @ {}", page.status.cluster, page.zone.ctime(page.now)));
    let (word, color) = if page.status.quorum.quorate { ("Quorate", None) } else { ("Inquorate", Some(RED)) };
    line(out, &format!("Member Status: {}", tinted(page, word, color)));
    out.push('\n');
    if page.status.nodes.is_empty() {
        line(out, "Resource Group Manager not running; no service information available.");
        out.push('\n');
    }
}

fn render_nodes(out: &mut String, page: &Page<'_>) {
    let width = (page.width / 2).min(NAME_WIDTH_MAX);
    // The header has one column less between name and ID than the rows. Scripts depend on both.
    line(out, &format!(" {}{} Status", fit("Member Name", width), fit("ID", 4)));
    line(out, &format!(" {}{} ------", fit("------ ----", width), fit("----", 4)));
    for node in page.nodes() {
        line(out, &format!(" {} {:>4} {}", fit(node.name.as_str(), width), node.id.0, node_status_text(page, node)));
    }
}

fn node_status_text(page: &Page<'_>, node: &NodeStatus) -> String {
    let (word, color) = if node.online { ("Online", None) } else { ("Offline", Some(RED)) };
    let mut text = tinted(page, word, color);
    if node.local {
        text.push_str(", Local");
    }
    if node.online && !node.configured {
        text.push_str(", Estranged");
    }
    if page.status.voter.as_deref() == Some(node) {
        text.push_str(", Voter");
    } else if runs_rgmanager(node) {
        text.push_str(", rgmanager");
    }
    if node.standby {
        text.push_str(", ");
        text.push_str(&tinted(page, "Standby", Some(YELLOW)));
    }
    text
}

fn render_services(out: &mut String, page: &Page<'_>) {
    let services = page.services();
    if services.is_empty() && page.only_service.is_none() {
        return;
    }
    let width = name_width(page.width);
    let mut row = |name: &str, owner: &str, state: &str, color| {
        let state = tinted(page, &fit(state, STATE_WIDTH), color);
        line(out, &format!(" {} {} {state}", fit(name, width), fit(owner, width)));
    };
    row("Service Name", "Owner (Last)", "State", None);
    row("------- ----", "----- ------", "-----", None);
    for service in services {
        row(service.name.as_str(), &owner_text(service, width), &state_text(service), state_color(service));
    }
}

fn state_color(service: &ServiceStatus) -> Option<&'static str> {
    match service.state {
        ServiceState::Failed => Some(RED),
        ServiceState::Recoverable | ServiceState::Recovering => Some(YELLOW),
        _ if service.frozen || service.partial => Some(YELLOW),
        _ => None,
    }
}

/// Adds color if the output uses colors.
pub(super) fn tinted(page: &Page<'_>, text: &str, color: Option<&str>) -> String {
    match color.filter(|_| page.color) {
        Some(color) => format!("\x1b[{color}m{text}\x1b[m"),
        None => text.to_owned(),
    }
}

fn name_width(columns: usize) -> usize {
    (columns.saturating_sub(20) / 2).min(NAME_WIDTH_MAX)
}

fn owner_text(service: &ServiceStatus, width: usize) -> String {
    if service.copies && service.state == ServiceState::Started {
        return service.running_on().into_iter().map(NodeName::as_str).collect::<Vec<_>>().join(",");
    }
    if !service.state.shows_last_owner() {
        return owner_name(service.owner.as_ref()).to_owned();
    }
    // A failed service keeps its owner, where it may still run.
    let failed_on = service.owner.as_ref().filter(|_| service.state == ServiceState::Failed);
    let node = failed_on.or(service.last_owner.as_ref());
    let last: String = owner_name(node).chars().take(width.saturating_sub(2)).collect();
    format!("({last})")
}

/// Name of the node, or `none`.
pub(super) fn owner_name(node: Option<&NodeName>) -> &str {
    node.map_or("none", NodeName::as_str)
}

fn state_text(service: &ServiceStatus) -> String {
    let flags = match (service.frozen, service.partial) {
        (false, false) => return service.state.name().to_owned(),
        (true, false) => "Z",
        (false, true) => "P",
        (true, true) => "ZP",
    };
    format!("{:<width$}[{flags}]", service.state.name(), width = STATE_WIDTH - 2 - flags.len())
}

fn render_services_long(out: &mut String, page: &Page<'_>) {
    line(out, "Service Information");
    line(out, "------- -----------");
    out.push('\n');
    for service in page.services() {
        let flags = match (service.frozen, service.partial) {
            (false, false) => "none (0)",
            (true, false) => "frozen (1)",
            (false, true) => "partial (2)",
            (true, true) => "frozen, partial (3)",
        };
        line(out, &format!("Service Name      : {}", service.name));
        line(out, &format!("  Current State   : {} ({})", service.state.name(), service.state.number()));
        line(out, &format!("  Flags           : {flags}"));
        line(out, &format!("  Owner           : {}", owner_name(service.owner.as_ref())));
        line(out, &format!("  Last Owner      : {}", owner_name(service.last_owner.as_ref())));
        let transition = page.zone.ctime(service.last_transition.unwrap_or_default());
        line(out, &format!("  Last Transition : {transition}"));
        if let Some(node) = &service.unstopped_on {
            line(out, &format!("  Failed to Stop  : {node} (may still run there)"));
        }
        if let Some(at) = service.next_attempt {
            line(out, &format!("  Next Attempt    : {}", page.zone.ctime(at)));
        }
        if let Some(node) = &service.lingers_on {
            line(out, &format!("  Draining On     : {node}"));
        }
        let label = if service.copies { "Copy" } else { "Other Node" };
        for node in &service.ready {
            line(out, &format!("  {label:<16}: {} ({})", node.node, node.sentence().text()));
        }
        for check in &service.checks {
            render_client_check(out, page, check);
        }
        out.push('\n');
    }
}

fn render_client_check(out: &mut String, page: &Page<'_>, check: &ClientCheckStatus) {
    let state = tinted(page, &check.state.sentence().text(), check.state.is_failed().then_some(RED));
    line(out, &format!("  Client Check    : {} ({}): {state}", check.name, check.target));
    for probe in &check.probes {
        let result = probe.response_time().into_iter().chain(probe.failure.as_ref().map(|text| one_line(text)));
        let result = result.collect::<Vec<_>>().join(", ");
        let age_s = page.now.since_ms(probe.at) / 1000;
        line(out, &format!("    From {:<8} : {result}, {age_s} s ago", probe.node));
    }
    if let Some(reaction) = check.reaction {
        line(out, &format!("    Next          : {}", reaction.sentence()));
    }
}

/// Services that run, but fail a client check.
fn render_failed_checks(out: &mut String, page: &Page<'_>) {
    let failed = page.services().into_iter().flat_map(|service| {
        service.checks.iter().filter_map(move |check| Some((&service.name, check, check.cause.as_ref()?)))
    });
    for (index, (service, check, cause)) in failed.enumerate() {
        if index == 0 {
            out.push('\n');
        }
        let head = tinted(page, &format!("Client check {} of {service}", check.name), Some(RED));
        line(out, &format!("{head}: {} ({})", check.state.sentence(), one_line(cause)));
    }
}

/// One block per node that is waiting to be fenced: progress, last attempt, waiting services, and what to do.
fn render_fencing(out: &mut String, page: &Page<'_>) {
    let status = page.status;
    for node in &status.nodes {
        let due = status.waits_for_fencing_of.contains(&node.name);
        if node.fencing.is_none() && !due {
            continue;
        }
        if !out.ends_with("\n\n") {
            out.push('\n');
        }
        match &node.fencing {
            Some(fencing) => render_victim(out, page, node, fencing),
            None => {
                let head = tinted(page, &format!("Fencing of {}", node.name), Some(RED));
                line(out, &format!("{head}: pending"));
            }
        }
        let waiting = services_waiting_for(page, &node.name);
        if !waiting.is_empty() {
            line(out, &format!("  Waiting      : {waiting}"));
        }
        for service in page.services().into_iter().filter(|it| it.last_owner.as_ref() == Some(&node.name)) {
            if let Some(reason @ Reason::WithoutFencing { .. }) = &service.waits_for {
                line(out, &format!("  Not moved    : {}, because {}", service.name, reason.text()));
            }
        }
        if let Some(fencing) = &node.fencing {
            line(out, &format!("  What to do   : {}", one_line(&fencing.advice)));
        }
    }
}

fn render_victim(out: &mut String, page: &Page<'_>, node: &NodeStatus, fencing: &FencingStatus) {
    let since = page.zone.ctime(fencing.since);
    let head = format!("Fencing of {}", node.name);
    line(out, &format!("{}: {}, since {since}", tinted(page, &head, Some(RED)), step_text(fencing)));
    let last = match &fencing.last {
        Some(attempt) => attempt_text(attempt, &page.zone.ctime(attempt.at)),
        None => "none yet".to_owned(),
    };
    line(out, &format!("  Last attempt : {last}"));
    if let Some(at) = node.watchdog.as_ref().and_then(|watchdog| watchdog.reset_at) {
        line(out, &format!("  Watchdog     : the wait ends {}", page.zone.ctime(at)));
    }
}

/// The armed watchdogs, in the long format.
fn render_watchdogs(out: &mut String, page: &Page<'_>) {
    let armed = page.status.nodes.iter().filter_map(|node| Some((&node.name, node.watchdog.as_ref()?)));
    for (index, (name, watchdog)) in armed.filter(|_| page.long).enumerate() {
        if index == 0 {
            out.push('\n');
        }
        let device = one_line(&watchdog.device);
        let driver = one_line(&watchdog.driver);
        let timeout = watchdog.timeout_ms / 1000;
        let wait = watchdog.wait_ms.div_ceil(1000);
        line(out, &format!("Watchdog of {name}: {device} ({driver}), timeout {timeout} s; the others wait {wait} s"));
    }
}

/// Connectivity targets that nodes do not reach.
fn render_connectivity(out: &mut String, page: &Page<'_>) {
    let lost = page.status.nodes.iter().flat_map(|node| {
        let lost = node.targets.iter().filter(|target| !target.reached);
        lost.map(move |target| (&node.name, target))
    });
    for (index, (node, target)) in lost.enumerate() {
        if index == 0 {
            out.push('\n');
        }
        let since = page.zone.ctime(target.since);
        if let Some(weight) = target.weight {
            line(out, &format!("Weighted check {} ({weight}) fails on {node}, since {since}", target.name));
            continue;
        }
        let head = tinted(page, &format!("Connectivity of {node}"), Some(RED));
        line(out, &format!("{head}: does not reach {}, since {since}", target.name));
    }
}

/// Nodes that should keep resources ready for a failover and fail to do so.
fn render_readiness(out: &mut String, page: &Page<'_>) {
    let services = page.services().into_iter();
    let failed = services.flat_map(|service| {
        let failed = service.ready.iter().filter_map(|node| Some((&node.node, node.failure.as_ref()?)));
        failed.map(move |(node, failure)| (service, node, failure))
    });
    for (index, (service, node, failure)) in failed.enumerate() {
        if index == 0 {
            out.push('\n');
        }
        let name = &service.name;
        let head =
            if service.copies { format!("Copy of {name} on {node}") } else { format!("Failover of {name} to {node}") };
        line(out, &format!("{}: not ready, {}", tinted(page, &head, Some(YELLOW)), one_line(&failure.text())));
    }
}

/// Services that failed to start on every node, and when they are tried again.
fn render_next_attempts(out: &mut String, page: &Page<'_>) {
    let waiting = page.services().into_iter().filter_map(|service| Some((service, service.next_attempt?)));
    for (index, (service, at)) in waiting.enumerate() {
        if index == 0 {
            out.push('\n');
        }
        let head = tinted(page, &format!("Start of {}", service.name), Some(RED));
        line(out, &format!("{head}: failed on every node, next attempt at {}", page.zone.ctime(at)));
    }
}

fn step_text(fencing: &FencingStatus) -> String {
    let method = fencing.method.as_deref().map(|name| format!(", method '{name}'")).unwrap_or_default();
    let by = fencing.by.as_ref().map(|name| format!(" on {name}")).unwrap_or_default();
    let attempt = fencing.attempt;
    let has_no_attempt = fencing.has_no_method && matches!(fencing.step, FencingStep::Waiting | FencingStep::NoQuorum);
    match if has_no_attempt { FencingStep::NoMethod } else { fencing.step } {
        FencingStep::Waiting => format!("attempt {attempt}{method} is scheduled{by}"),
        FencingStep::Running => format!("attempt {attempt}{method} is running{by}"),
        FencingStep::Unwitnessed => {
            format!(
                "attempt {attempt}{method} reported success{by}; waiting for the node to reboot or for fence_ack_manual"
            )
        }
        FencingStep::NoMethod => "no fence method in cluster.conf".to_owned(),
        FencingStep::NoQuorum => format!("attempt {attempt} is waiting for quorum"),
    }
}

fn attempt_text(attempt: &FenceAttempt, at: &str) -> String {
    let outcome = if attempt.succeeded { "succeeded" } else { "failed" };
    let head = format!("{outcome} on {}, method '{}', {at}", attempt.by, attempt.method);
    match attempt.devices.last().filter(|_| !attempt.succeeded) {
        Some(run) => format!("{head}: {}", device_text(run)),
        None => head,
    }
}

fn device_text(run: &FenceDeviceRun) -> String {
    let result = match run.code {
        Some(code) => format!("exit code {code}"),
        None => "timed out or could not be run".to_owned(),
    };
    let output = one_line(&run.output);
    let said = if output.is_empty() { String::new() } else { format!(": {output}") };
    format!("{} (device '{}') {result}{said}", run.agent, run.device)
}

fn services_waiting_for(page: &Page<'_>, victim: &NodeName) -> String {
    if !page.services_known {
        return String::new();
    }
    let waiting: Vec<&str> = page
        .services()
        .into_iter()
        .filter(
            |service| matches!(&service.waits_for, Some(Reason::FencingPending { nodes }) if nodes.contains(victim)),
        )
        .map(|service| service.name.as_str())
        .collect();
    let named = waiting[..waiting.len().min(WAITING_NAMED)].join(", ");
    match waiting.len().saturating_sub(WAITING_NAMED) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

/// Pads or truncates to exactly this number of characters.
fn fit(text: &str, width: usize) -> String {
    format!("{text:<width$.width$}")
}

/// Removes line breaks and control characters from agent output.
pub(super) fn one_line(text: &str) -> String {
    let visible: String = text.chars().map(|letter| if letter.is_control() { ' ' } else { letter }).collect();
    visible.split_whitespace().collect::<Vec<_>>().join(" ")
}

pub(crate) fn line(out: &mut String, text: &str) {
    // Writing to a String cannot fail.
    let _ = writeln!(out, "{text}");
}
