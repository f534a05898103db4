//! Measures a failover of rgmanager on real corosync, from its log.
//!
//! An agent's end is its start plus its measured run time, so that any delay in the daemon counts against the daemon.

use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use lab::cluster::{Cluster, ClusterOptions, Fencing};
use lab::{Endpoint, HttpPoller, Lab, LabOptions, epoch_s, host_name};
use model::detection::fast_detection;
use model::rhel6_text::ServiceState;

use crate::failover::FailoverOptions;
use crate::fault::Fault;
use crate::phases::{Contender, Failover, poll_web};
use crate::stamps::{Clock, Line, first, must};

/// The value that luci and ccs write.
pub(crate) const NEW_CLUSTER_TOKEN_MS: u64 = 3000;
const FORMING: Duration = Duration::from_secs(60);
const FAILOVER: Duration = Duration::from_secs(90);

/// The host that loses power in a two-node cluster. Always the coordinator.
const CUT_OF_TWO: usize = 1;

/// With `has_voter`, the last host is the voter.
pub(crate) fn contender(lab: LabOptions, has_voter: bool, wanted: &FailoverOptions) -> Result<Box<dyn Contender + '_>> {
    let hosts = lab.hosts;
    let mut options = ClusterOptions { voter: has_voter, ..ClusterOptions::web(hosts) };
    if wanted.always_ready {
        options = options.with_overlap("always");
    }
    options.token_ms = wanted.token_ms().unwrap_or(NEW_CLUSTER_TOKEN_MS);
    if wanted.defaults {
        options.power_wait_s = None;
    } else {
        options.fence_extra = vec![" action=\"off\"".to_owned(); hosts];
    }
    if wanted.without_fast_detection {
        options.fence_daemon += " fast_detection=\"0\"";
    }
    if wanted.fault.contains(&Fault::Plug) {
        (options.fencing, options.witness) = (Fencing::Both, hosts == 2);
    }
    let is_watched = !wanted.without_fast_detection && options.token_ms >= fast_detection::TOKEN_MS_MIN;
    options.log_level = "info,rgmanager=debug".to_owned();
    let lab = wanted.clients.web_hosts(lab)?;
    let cluster = Cluster::boot_named(options, |_| lab)?;
    Ok(Box::new(WebCluster { cluster, wanted, is_watched }))
}

struct WebCluster<'a> {
    cluster: Cluster,
    wanted: &'a FailoverOptions,
    /// Fast failure detection is on.
    is_watched: bool,
}

impl Contender for WebCluster<'_> {
    fn lab(&self) -> &Lab {
        &self.cluster.lab
    }

    fn settle(&self) -> Result<usize> {
        let cluster = &self.cluster;
        let owner = settled(cluster, &poll_web(&cluster.lab)?)?;
        if self.wanted.always_ready {
            cluster.wait_ready(1, "web", FORMING)?;
        }
        if cluster.options.witness {
            cluster.wait_witness()?;
        }
        if self.is_watched {
            cluster.wait_watched(owner, FORMING)?;
        }
        Ok(owner)
    }

    fn fail(&self, owner: usize, fault: Fault) -> Result<Failover> {
        cut(&self.cluster, &poll_web(&self.cluster.lab)?, owner, fault, self.wanted)
    }

    fn repair(&self, host: usize, fault: Fault) -> Result<()> {
        let lab = &self.cluster.lab;
        if self.wanted.defaults && fault != Fault::Plug {
            lab::wait_for("the agent to switch the node on", FORMING, || lab.is_up(host).then_some(()))?;
        }
        lab.restore(host)?;
        settled(&self.cluster, &poll_web(lab)?).map(drop)
    }
}

/// Waits until all hosts are members and the service responds on a suitable host. Returns that host.
fn settled(cluster: &Cluster, poller: &HttpPoller) -> Result<usize> {
    let all: Vec<usize> = (1..=cluster.options.nodes()).collect();
    for &host in &all {
        cluster.wait_members(host, &all, FORMING)?;
    }
    if cluster.options.voter {
        lab::wait_for("the voter", FORMING, || cluster.status(1)?.voter?.boot_id)?;
    }
    cluster.wait_state(1, "web", ServiceState::Started, FORMING)?;
    let mut owner = cluster.owner(1, "web").context("a started service has an owner")?;
    if cluster.options.nodes() == 2 && owner != CUT_OF_TWO {
        cluster.lab.sh_ok(Endpoint::Host(owner), &format!("clusvcadm -r web -m {}", host_name(CUT_OF_TWO)))?;
        owner = CUT_OF_TWO;
        cluster.wait_state(1, "web", ServiceState::Started, FORMING)?;
    }
    let name = host_name(owner);
    poller.wait_page(SystemTime::now(), FAILOVER, |page| page == name)?;
    Ok(owner)
}

fn cut(
    cluster: &Cluster,
    poller: &HttpPoller,
    owner: usize,
    fault: Fault,
    wanted: &FailoverOptions,
) -> Result<Failover> {
    let name = host_name(owner);
    let moment = fault.inject(&cluster.lab, owner)?;
    let survivors: Vec<usize> = (1..=cluster.options.nodes()).filter(|&host| host != owner).collect();
    let answer = poller
        .wait_page(moment, FAILOVER, |page| page != name)
        .with_context(|| survivors.iter().map(|&host| cluster.log(host)).collect::<String>())?;
    let to = survivors.iter().copied().find(|&host| answer.page() == Some(&host_name(host)));
    let to = to.context("a page names the host that serves it")?;
    cluster.wait_state(to, "web", ServiceState::Started, FAILOVER)?;
    let clock = Clock::from(&cluster.lab, to, moment)?;
    let mut corosync = Vec::new();
    let mut logs = Vec::new();
    for &host in &survivors {
        corosync.extend(clock.lines(&cluster.lab.get(host, "/var/log/cluster/corosync.log")?));
        logs.extend(clock.lines(&cluster.log(host)));
    }
    let here = clock.lines(&cluster.log(to));
    let membership = must(&corosync, "A new membership", &name)?;
    let fence_begins = must(&logs, &format!("fencing node {name}"), "the survivors")?;
    let (fence_took, fence_known) = if fault == Fault::Plug {
        (f64::INFINITY, must(&logs, "Starting service service:web on", "the survivors")?)
    } else {
        (
            took_ms(&logs, &format!("fence {name} success"))?,
            must(&logs, &format!("{name} was fenced"), "the survivors")?,
        )
    };
    // journald stamps a line when it reads it, which can be some milliseconds late.
    let fenced = (fence_begins + fence_took / 1000.0).min(fence_known);
    let address = AgentRun::find(&here, "ip:")?;
    let web = if wanted.always_ready { None } else { Some(AgentRun::find(&here, "apache:")?) };
    let answered = answer.ended;
    let answer = epoch_s(answered) - epoch_s(moment);
    let at = |text: &str| must(&logs, text, "the survivors");
    let known = at(&format!("{name} stopped responding"))?;
    let decided = at(&format!("Fencing {name} from"))?;
    let start_decided = at("Starting service service:web on")?;
    let mut details = vec![
        ("new membership -> known to rgmanager", known - membership),
        ("-> fencing decided (delivered to all)", decided - known),
        ("-> fence agent begins", fence_begins - decided),
        ("fence agent ended -> known to all", fence_known - fenced),
        ("-> start decided (delivered to all)", start_decided - fence_known),
        ("-> agent begins", address.begins - start_decided),
    ];
    details.extend(web.as_ref().map(|web| ("first answer -> apache's agent has ended", web.ends - answer)));
    details.extend(first(&logs, ": off").map(|at| ("failure -> device has reported \"off\"", at)));
    let run = Failover {
        token_lost: must(&corosync, "A processor failed", &name)?,
        membership,
        fence_begins,
        fenced,
        address_begins: address.begins,
        address_up: address.ends,
        web_begins: web.map_or(address.ends, |web| web.begins),
        answer,
        answered,
        details,
    };
    ensure!(run.fenced <= run.address_begins, "started before the fence agent had ended: {run:?}");
    Ok(run)
}

/// One start of an agent.
struct AgentRun {
    begins: f64,
    ends: f64,
}

impl AgentRun {
    /// By the lines `run N begins: service:web RESOURCE start` and `run N ended with … after M ms`.
    fn find(lines: &[Line], resource: &str) -> Result<Self> {
        let begun = lines
            .iter()
            .find(|line| {
                line.text.contains(" begins: ") && line.text.contains(resource) && line.text.ends_with(" start")
            })
            .with_context(|| format!("no start of {resource} in the log"))?;
        let number = begun.text.split(" run ").nth(1).and_then(|rest| rest.split(' ').next());
        let number = number.with_context(|| format!("no number in {:?}", begun.text))?;
        let took = took_ms(lines, &format!("run {number} ended with"))?;
        Ok(Self { begins: begun.at, ends: begun.at + took / 1000.0 })
    }
}

/// The milliseconds at the end of the first line with this text: `… N ms`.
fn took_ms(lines: &[Line], text: &str) -> Result<f64> {
    must(lines, text, "the new owner")?;
    let earliest = first(lines, text);
    let line = lines.iter().find(|line| Some(line.at) == earliest && line.text.contains(text)).context("just seen")?;
    let mut words = line.text.split_whitespace().rev();
    ensure!(words.next() == Some("ms"), "{:?} does not say how long it took", line.text);
    words.next().context("a number")?.parse().with_context(|| format!("{:?} has no number", line.text))
}
