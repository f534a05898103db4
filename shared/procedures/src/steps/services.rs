//! The steps that several procedures need for a service: its passwords, and a start that ends with a client's answer.

use std::sync::OnceLock;
use std::time::Duration;

use management::health::diagnosis::firewall::CLIENT_CHECK_FAILS;
use management::wire::api::{ProblemCode, Secret};
use model::conf::Document;
use model::conf::edit::ServiceSpec;
use model::ids::{NodeName, ServiceName};
use model::rhel6_text::ServiceState;
use model::sentence;
use model::sentence::Text;
use model::status::{ClientCheckState, Command, ServiceStatus};

use super::diagnosis::diagnosed_remedy;
use crate::runner::cluster::View;
use crate::runner::context::{Context, LOOK_EVERY};
use crate::runner::failure::{Failure, Result};
use crate::runner::task::RequestState;

/// A database may have to recover first.
const START_WAIT: Duration = Duration::from_secs(900);
/// The status can arrive after the result of a request.
const STATUS_WAIT: Duration = Duration::from_secs(3);
/// Three rounds of a client check: a server may need a moment after its start.
const ANSWER_WAIT: Duration = Duration::from_secs(30);

/// Whether the configuration has the service already.
pub(crate) fn is_saved(text: &str, service: &ServiceSpec) -> bool {
    ServiceSpec::read(&Document::parse(text).0, &service.name).as_ref() == Some(service)
}

/// Generates passwords, which are stored only on the nodes. The nodes that are not `required` need them only for the
/// client check.
pub(crate) async fn generate_secrets(ctx: &Context<'_>, names: &[String], required: &[NodeName]) -> Result<Text> {
    store_secrets(ctx, names, required, &|| Ok(format!("{:032x}", ctx.cluster.random()))).await
}

/// Gives all nodes these secrets. `value` is called for each one that no `required` node has yet.
pub(crate) async fn store_secrets(
    ctx: &Context<'_>,
    names: &[String],
    required: &[NodeName],
    value: &(dyn Fn() -> Result<String> + Sync),
) -> Result<Text> {
    let mut others = ctx.cluster.nodes().await?;
    others.retain(|node| !required.contains(node));
    let mut missed: Vec<&NodeName> = Vec::new();
    for name in names {
        // The value of a name never changes, so an earlier attempt decides.
        let mut known = None;
        for node in required {
            match ctx.cluster.call(node, calls::SECRET.of(name), &()).await {
                Ok(secret) => known = Some(secret),
                Err(error) if error.code() == Some(ProblemCode::NotFound) => {}
                Err(error) => return Err(error),
            }
        }
        let secret = known.map_or_else(|| value().map(|value| Secret { value }), Ok)?;
        for node in required {
            ctx.cluster.call(node, calls::PUT_SECRET.of(name), &secret).await?;
        }
        for node in &others {
            if !missed.contains(&node) && ctx.cluster.call(node, calls::PUT_SECRET.of(name), &secret).await.is_err() {
                missed.push(node);
            }
        }
    }
    let nodes = missed.iter().map(|node| node.as_str()).collect::<Vec<_>>().join(", ");
    Ok(match missed.is_empty() {
        true => "password stored on all nodes".into(),
        false => sentence!(
            "{nodes} did not receive the password; luci copies it later, or you can run ccs -h NODE --sync",
            nodes
        )
        .into(),
    })
}

/// Gives the step's node each of the secrets that another node has.
pub(crate) async fn copy_secrets(ctx: &Context<'_>, names: &[&str]) -> Result<()> {
    let own = ctx.node()?;
    let view = ctx.cluster.view().await;
    let mut others = ctx.cluster.nodes().await?;
    others.retain(|node| node != own);
    others.sort_by_key(|node| !view.is_member(node));
    for name in names {
        let mut silent = None;
        for other in &others {
            match ctx.cluster.call(other, calls::SECRET.of(name), &()).await {
                Ok(secret) => {
                    ctx.call(calls::PUT_SECRET.of(name), &secret).await?;
                    silent = None;
                    break;
                }
                Err(error @ Failure::Ricci(calls::RicciError::Silent { .. })) if view.is_member(other) => {
                    silent = Some(error)
                }
                Err(_) => {}
            }
        }
        silent.map_or(Ok(()), Err)?;
    }
    Ok(())
}

/// Whether the service stays in its state without a request. A new service is stopped for a moment before it starts.
pub(crate) fn is_settled(own: &ServiceStatus) -> bool {
    own.request.is_none()
        && match own.state {
            ServiceState::Started | ServiceState::Disabled | ServiceState::Failed => true,
            ServiceState::Stopped => own.failure.is_some() || own.waits_for.is_some() || own.last_owner.is_some(),
            _ => false,
        }
}

/// A service that is to run on the node of the step, or on any.
pub(crate) struct Start<'a> {
    pub(crate) ctx: &'a Context<'a>,
    pub(crate) service: &'a ServiceName,
}

impl Start<'_> {
    fn is_there(&self, own: &ServiceStatus) -> bool {
        let node = self.ctx.step.node.as_ref();
        own.state == ServiceState::Started && node.is_none_or(|node| own.owner.as_ref() == Some(node))
    }

    /// The status of the service once it passes the test; `None` after the timeout.
    pub(crate) async fn until(
        &self,
        limit: Duration,
        test: &(dyn Fn(&ServiceStatus) -> bool + Sync),
    ) -> Result<Option<ServiceStatus>> {
        let view = self.ctx.until(limit, &|view| self.status(view).is_some_and(test)).await?;
        Ok(view.and_then(|view| self.status(&view).cloned()))
    }

    fn status<'v>(&self, view: &'v View) -> Option<&'v ServiceStatus> {
        view.live()?.service(self.service)
    }

    /// Succeeds when the client checks of the service pass.
    pub(crate) async fn run(&self) -> Result<Text> {
        let name = self.service.bare();
        if self.until(ANSWER_WAIT, &|_| true).await?.is_none() {
            return Err(Failure::refused(sentence!("the cluster is not running, or has no service {name}", name)));
        }
        let own = self.until(START_WAIT, &is_settled).await?.ok_or_else(|| self.too_slow())?;
        if !self.is_there(&own) {
            let service = self.service.clone();
            let node = self.ctx.step.node.clone();
            let command = match own.state {
                ServiceState::Started => Command::Relocate { service, to: node },
                _ => Command::Enable { service, by_domain: node.is_none(), on: node },
            };
            let (limit, cause) = self.request(command).await?;
            if self.until(limit, &|own| self.is_there(own)).await?.is_none() {
                return Err(Failure::refused(sentence!("{name} did not start: {cause}", name, cause)));
            }
        }
        self.answer().await
    }

    fn too_slow(&self) -> Failure {
        let name = self.service.bare();
        let seconds = START_WAIT.as_secs();
        Failure::refused(sentence!("{name} did not start within {seconds} s", name, seconds))
    }

    /// Sends a request and waits for its result. Returns how long the status may take to show it, and its text.
    async fn request(&self, command: Command) -> Result<(Duration, Text)> {
        let Context { cluster, task, .. } = *self.ctx;
        let word = self.ctx.new_word(&command);
        let deadline = cluster.deadline(START_WAIT);
        task.send(&word, command).await?;
        while !deadline.has_passed(cluster) {
            let seen = cluster.view().await.revision;
            match task.request(&word).await? {
                RequestState::Done(text) => return Ok((ANSWER_WAIT, text)),
                RequestState::Refused(text) | RequestState::Failed(text) => return Ok((STATUS_WAIT, text)),
                _ => self.ctx.wait(LOOK_EVERY, Some(seen)).await?,
            }
        }
        Err(self.too_slow())
    }

    async fn answer(&self) -> Result<Text> {
        // The status loses a failure with the next start.
        let first_failure = OnceLock::new();
        let passes = |own: &ServiceStatus| {
            if let Some(failure) = &own.failure {
                first_failure.get_or_init(|| failure.clone());
            }
            self.is_there(own) && own.checks.iter().all(|check| check.state == ClientCheckState::Passed)
        };
        if let Some(own) = self.until(ANSWER_WAIT, &passes).await? {
            let node = own.owner.as_ref().map_or("", |node| node.as_str());
            return Ok(match own.checks.first() {
                Some(check) => sentence!("a client got an answer from {target} on {node}", target = check.target, node),
                None => sentence!(
                    "started on {node}; access by clients was not tested, because the service has no client check",
                    node
                ),
            }
            .into());
        }
        let view = self.ctx.cluster.view().await;
        let own = self.status(&view);
        let is_blocked = |own: &&ServiceStatus| own.checks.iter().any(|it| it.state == ClientCheckState::OwnerOnly);
        if let Some(owner) = own.filter(is_blocked).and_then(|own| own.owner.as_ref())
            && let Some(remedy) =
                diagnosed_remedy(self.ctx.cluster, owner, Some(self.service), CLIENT_CHECK_FAILS).await
        {
            return Err(Failure::refused(remedy));
        }
        let failed = own.into_iter().flat_map(|own| &own.checks).find_map(|it| Some((&it.target, it.cause.as_ref()?)));
        Err(Failure::refused(match (failed, own.and_then(|own| own.failure.as_ref()).or(first_failure.get())) {
            (Some((target, cause)), _) => sentence!("the client check of {target} fails: {cause}", target, cause),
            (None, Some(failure)) => {
                sentence!("{name} did not start: {cause}", name = self.service.bare(), cause = failure.sentence())
            }
            (None, None) => {
                sentence!("the client check had no result within {seconds} s", seconds = ANSWER_WAIT.as_secs())
            }
        }))
    }
}
