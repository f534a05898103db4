//! The form of a service.

use askama::Template;
use backend::language::filters;
use model::conf::edit::Attributes;
use model::conf::services::overlap::{self, Overlap};
use model::conf::types::{Conf, Recovery, Service};
use model::sentence::Text;

use crate::Shell;
use crate::components::form_errors::FormErrors;
use crate::layout::header::HeadPanel;

/// Fields of a service.
#[derive(Debug, Clone)]
pub struct ServiceForm {
    pub name: String,
    pub autostart: bool,
    pub exclusive: bool,
    /// `require_fencing="0"`.
    pub skips_fencing: bool,
    /// Why the stored service cannot have that.
    pub needs_fencing_because: Option<Text>,
    /// `overlap` is `move` or `always`.
    pub overlaps: bool,
    /// Why that has no effect on the stored service.
    pub overlap_obstacle: Option<Text>,
    pub domain: String,
    pub recovery: String,
    pub max_restarts: String,
    pub restart_expire_time: String,
    /// Full names, like `after`.
    pub depend: Vec<String>,
    pub after: Vec<String>,
    pub memory: String,
    pub cpus: String,
    /// Whether it runs on every node of its domain.
    pub copies: bool,
    /// A virtual machine cannot have copies.
    pub is_vm: bool,
    /// The services with copies that must run on its node, by their full names.
    pub needs: Vec<String>,
    /// The other services with copies.
    pub needable: Vec<String>,
    pub targets: String,
    /// The cluster has connectivity targets.
    pub has_targets: bool,
    /// Names of the failover domains.
    pub domains: Vec<String>,
    /// Other services.
    pub others: Vec<String>,
}

/// A list from which one other service is selected.
#[derive(Debug)]
pub struct Selector<'a> {
    pub id: String,
    pub field: &'static str,
    pub caption: &'static str,
    chosen: &'a str,
}

impl Selector<'_> {
    pub fn is_chosen(&self, name: &str) -> bool {
        self.chosen == name
    }
}

impl ServiceForm {
    /// For a new service.
    pub fn empty(conf: &Conf) -> Self {
        Self {
            name: String::new(),
            autostart: true,
            exclusive: false,
            skips_fencing: false,
            needs_fencing_because: None,
            overlaps: false,
            overlap_obstacle: None,
            domain: String::new(),
            recovery: "relocate".into(),
            max_restarts: String::new(),
            restart_expire_time: String::new(),
            depend: Vec::new(),
            after: Vec::new(),
            memory: String::new(),
            cpus: String::new(),
            copies: false,
            is_vm: false,
            needs: Vec::new(),
            needable: conf.services.iter().filter(|other| other.copies).map(|other| other.name.to_string()).collect(),
            targets: String::new(),
            has_targets: !conf.connectivity.targets.is_empty(),
            domains: conf.domains.iter().map(|domain| domain.name.to_string()).collect(),
            others: conf.services.iter().map(|service| service.name.to_string()).collect(),
        }
    }

    /// The service as configured.
    pub fn of(service: &Service, attributes: &Attributes, conf: &Conf) -> Self {
        let text = |name: &str| attributes.get(name).cloned().unwrap_or_default();
        let mut form = Self::empty(conf);
        form.others.retain(|other| *other != service.name.as_str());
        form.needable.retain(|other| *other != service.name.as_str());
        Self {
            name: service.name.bare().to_owned(),
            autostart: service.autostart,
            exclusive: service.exclusive > 0,
            skips_fencing: service.skips_fencing,
            needs_fencing_because: conf
                .why_fencing_is_required(service)
                .filter(|_| !service.skips_fencing)
                .map(Text::from),
            overlaps: service.overlap.is_some_and(|it| it != Overlap::No) && overlap::obstacle(service).is_none(),
            overlap_obstacle: overlap::obstacle(service).map(Text::from),
            domain: service.domain.as_ref().map_or_else(String::new, ToString::to_string),
            recovery: service.recovery.name().into(),
            max_restarts: text("max_restarts"),
            restart_expire_time: text("restart_expire_time"),
            depend: service.depend.iter().map(ToString::to_string).collect(),
            after: service.rules.after.iter().map(ToString::to_string).collect(),
            memory: text("memory"),
            cpus: text("cpus"),
            copies: service.copies,
            is_vm: service.name.as_str().starts_with("vm:"),
            needs: service.needs.iter().map(ToString::to_string).collect(),
            targets: text("targets"),
            ..form
        }
    }

    /// A list for each service in `depend` and in `after`, and an empty one to add another.
    pub fn selectors(&self) -> Vec<Selector<'_>> {
        let mut all = Vec::new();
        for (field, caption, names) in [("depend", "Depends on", &self.depend), ("after", "Starts after", &self.after)]
        {
            for (at, chosen) in names.iter().map(String::as_str).chain([""]).enumerate() {
                let id = if at == 0 { field.to_owned() } else { format!("{field}-{at}") };
                all.push(Selector { id, field, caption, chosen });
            }
        }
        all
    }

    /// Whether one of the folded options is set or was refused.
    pub fn has_rare_options(&self, errors: &FormErrors) -> bool {
        if ["max_restarts", "restart_expire_time", "memory", "cpus"].iter().any(|name| errors.of(name).is_some()) {
            return true;
        }
        let texts = [&self.max_restarts, &self.restart_expire_time, &self.memory, &self.cpus, &self.targets];
        let has_rules = [&self.depend, &self.after, &self.needs].iter().any(|names| !names.is_empty());
        let has_flags = !self.autostart || self.exclusive || self.copies || self.skips_fencing;
        has_flags || has_rules || texts.iter().any(|text| !text.is_empty())
    }

    pub fn has_new_domain(&self) -> bool {
        self.domain == super::builder::NEW_DOMAIN
    }

    pub fn is_needed(&self, name: &str) -> bool {
        self.needs.iter().any(|needed| needed == name)
    }

    pub fn recoveries(&self) -> Vec<(&'static str, &'static str, bool)> {
        let choice = |policy: Recovery| (policy.name(), policy.title(), policy.name() == self.recovery);
        Recovery::ALL.map(choice).into()
    }
}

/// The short form for a unit that runs on every node.
#[derive(Debug, Template)]
#[template(path = "services/every_node.html")]
pub struct EveryNodePage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub name: String,
    pub unit: String,
    pub base: String,
    pub errors: FormErrors,
}
