//! The part of *Set up fencing* for hypervisors and power switches: one login, and the place of each node.

use std::collections::BTreeMap;

use backend::app::clusters::setup::check_host_name;
use backend::app::{App, AppError, FieldError};
use backend::repo::clusters::Cluster;
use management::setup::fencing::PowerDevice;
use management::setup::guests::{DeviceCertificate, GuestList, GuestQuery};
use management::setup::platforms::{NodePlatform, PlatformRow, PowerAgent, add_defaults};
use model::agents::fence_arguments::PIN;
use model::agents::fence_targets::fence_target;
use model::agents::metadata::AgentClass;
use model::conf::edit::Attributes;
use model::ids::NodeName;
use procedures::fence_tests::unsaved::swapped_guest;
use views::components::fields::{Field, Widget};
use views::fencing::fence_devices::setup::{TEST, agent_fields, hypervisor_fields};

use crate::http::layout::forms::Fields;

pub(in crate::http) struct PlugForm {
    pub(in crate::http) agent: String,
    pub(in crate::http) login: Vec<Field>,
    pub(in crate::http) options: Vec<Field>,
    nodes: Vec<NodeName>,
    /// One field per node, or none.
    addresses: Vec<Field>,
    plugs: Vec<Field>,
    has_guests: bool,
    /// By node, once the hypervisors were queried.
    lists: Vec<GuestList>,
}

/// The installed agents that can switch and report power.
pub(in crate::http) async fn power_agents(app: &App, cluster: &Cluster) -> Result<Vec<String>, AppError> {
    let mut found = Vec::new();
    for agent in app.agent_choices(cluster, AgentClass::Fence).await? {
        let schema = match fence_target(&agent.name) {
            None => app.agent_schema(cluster, AgentClass::Fence, &agent.name).await?,
            Some(_) => None,
        };
        found.extend(PowerAgent::of(&agent.name, schema.as_ref()).map(|_| agent.name));
    }
    Ok(found)
}

impl PlugForm {
    /// `None` if the platform has no such form, or no agent is chosen yet.
    pub(in crate::http) async fn new(
        app: &App,
        cluster: &Cluster,
        (row, agent): (&PlatformRow, &str),
        nodes: Vec<NodeName>,
    ) -> Result<Option<Self>, AppError> {
        let per_node = |key: &str, label: &str, is_needed: bool| {
            let field = |node| Field {
                name: format!("{key}-{node}"),
                label: label.to_owned(),
                hides_name: true,
                required: true,
                ..Field::default()
            };
            Vec::from_iter(nodes.iter().filter(|_| is_needed).map(field))
        };
        let (agent, [login, options], addresses, plugs) = match (row.platform, row.agents) {
            (NodePlatform::Switch, _) if !agent.is_empty() => {
                let schema = app.agent_schema(cluster, AgentClass::Fence, agent).await?;
                let Some((power, schema)) = PowerAgent::of(agent, schema.as_ref()).zip(schema) else { return Ok(None) };
                (
                    agent,
                    agent_fields(&schema),
                    per_node("ip", "Address", power.needs_address),
                    per_node("plug", "Port (plug)", power.has_plugs),
                )
            }
            (platform, &[agent]) => {
                let hosts = per_node("ip", "Address of its host", platform == NodePlatform::Libvirt);
                (agent, hypervisor_fields(platform), hosts, per_node("plug", "Guest", true))
            }
            _ => return Ok(None),
        };
        let agent = agent.to_owned();
        let has_guests = !row.agents.is_empty();
        Ok(Some(Self { agent, login, options, nodes, addresses, plugs, has_guests, lists: Vec::new() }))
    }

    /// Whether the guests must be listed before they can be chosen.
    pub(in crate::http) fn lists_guests(&self) -> bool {
        self.has_guests && self.lists.is_empty()
    }

    /// The fields of each node.
    pub(in crate::http) fn places(&self) -> Vec<(String, Vec<Field>)> {
        let own = |at: usize| {
            self.addresses
                .get(at)
                .into_iter()
                .chain(self.plugs.get(at).filter(|_| !self.lists_guests()))
                .cloned()
                .collect()
        };
        let places = self.nodes.iter().enumerate().map(|(at, node)| (node.to_string(), own(at)));
        places.filter(|(_, fields): &(_, Vec<Field>)| !fields.is_empty()).collect()
    }

    /// Takes the submitted values. Returns the devices, or `None` if the guests are still to be chosen.
    pub(in crate::http) async fn read(
        &mut self,
        app: &App,
        cluster: &Cluster,
        sent: &Fields,
    ) -> Result<Option<Vec<PowerDevice>>, AppError> {
        let login = self.read_login(sent)?;
        let devices = self.devices(&login);
        let is_chosen = self.plugs.iter().all(|plug| !plug.value.is_empty());
        if self.has_guests {
            let mut lists = BTreeMap::new();
            for PowerDevice { agent, attributes, nodes, .. } in devices.clone() {
                let list = app.guests(cluster, &GuestQuery { agent, attributes }).await?;
                lists.extend(nodes.into_iter().map(|(node, _)| (node, list.clone())));
            }
            self.lists = self.nodes.iter().filter_map(|node| lists.remove(node)).collect();
            self.offer_pin()?;
            self.offer_guests();
        }
        // Guests that were typed need no list; the test queries them.
        let problem = self.lists.iter().find_map(|list| list.problem.clone()).filter(|_| !is_chosen);
        let rights = self
            .lists
            .iter()
            .zip(&self.plugs)
            .filter_map(|(list, plug)| Some(FieldError::new(plug.id(), list.obstacle(&plug.value)?)));
        let chosen = self.lists.iter().zip(&self.nodes).zip(&self.plugs).filter(|_| !sent.checked("untested"));
        let swapped = chosen.filter_map(|((list, node), plug)| swapped_guest(list, &self.nodes, node, &plug.value));
        let wrong = rights.chain(swapped.map(|text| FieldError::new(TEST, text)));
        let fields = Vec::from_iter(problem.map(|problem| FieldError::new("form", problem)).into_iter().chain(wrong));
        if fields.is_empty() { Ok(is_chosen.then_some(devices)) } else { Err(AppError::Invalid { fields }) }
    }

    fn read_login(&mut self, sent: &Fields) -> Result<Attributes, AppError> {
        let all = self.login.iter_mut().chain(&mut self.options).chain(&mut self.addresses).chain(&mut self.plugs);
        all.filter(|field| !field.is_secret()).for_each(|field| field.value = sent.text(&field.id()).to_owned());
        let value =
            |field: &Field| if field.is_secret() { sent.raw(&field.id()).to_owned() } else { field.value.clone() };
        let needed = self.login.iter().chain(self.plugs.iter().filter(|_| !self.has_guests));
        let missing = needed.filter(|field| field.required && value(field).is_empty());
        let mut fields = Vec::from_iter(missing.map(|field| FieldError::new(field.id(), "enter a value")));
        let addresses = self.login.iter().filter(|field| field.name == "ip").chain(&self.addresses);
        fields.extend(addresses.filter_map(|field| check_host_name(&field.id(), &field.value).err()));
        let given = self.login.iter().chain(&self.options).map(|field| (field.name.clone(), value(field)));
        let mut login = Attributes::from_iter(given.filter(|(_, value)| !value.is_empty()));
        add_defaults(&self.agent, &mut login);
        if fields.is_empty() { Ok(login) } else { Err(AppError::Invalid { fields }) }
    }

    fn devices(&self, login: &Attributes) -> Vec<PowerDevice> {
        let [mut addresses, plugs] =
            [&self.addresses, &self.plugs].map(|fields| Vec::from_iter(fields.iter().map(|it| it.value.as_str())));
        if !plugs.is_empty() && addresses.windows(2).all(|two| two[0] == two[1]) {
            addresses.truncate(1);
        }
        PowerDevice::with_plugs(&self.agent, login, &self.nodes, &addresses, &plugs)
    }

    /// Enters the pin of an untrusted certificate. Sending the form again confirms it.
    fn offer_pin(&mut self) -> Result<(), AppError> {
        let certificate = self.lists.iter().find_map(|list| list.certificate.clone());
        let field = self.login.iter_mut().find(|field| field.name == PIN);
        let Some((DeviceCertificate { fingerprint, pin }, field)) = certificate.zip(field) else { return Ok(()) };
        field.value = pin;
        self.lists.clear();
        let text = model::sentence!(
            "The certificate is not trusted yet, so no password was sent. If {fingerprint} is its SHA-256 \
             fingerprint, continue: the cluster then accepts only this key",
            fingerprint
        );
        Err(AppError::field(field.id(), text))
    }

    fn offer_guests(&mut self) {
        for ((node, list), plug) in self.nodes.iter().zip(&self.lists).zip(&mut self.plugs) {
            plug.required = !list.guests.is_empty();
            if plug.required {
                let guests = list.guests.iter().map(|guest| (guest.plug.clone(), guest.label().into()));
                plug.widget = Widget::Options;
                plug.choices = std::iter::once(Default::default()).chain(guests).collect();
            }
            if let Some(guest) = list.named(node).filter(|_| plug.value.is_empty()) {
                plug.value.clone_from(&guest.plug);
            }
        }
    }
}
