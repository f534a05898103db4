//! Holds an operator's confirmation that a node is off while the driver looks for that node, and refuses it if the node
//! answers. `fence_ack_manual`, the console and the API all pass here.

use std::net::IpAddr;

use model::conf::services::without_fencing::floating_addresses;
use model::ids::NodeName;
use model::rhel6_text::{ResultCode, shell_word};
use model::sentence;
use model::status::{Answer, Command, Refusal, Request};
use node::corosync::conf::link_addresses;
use node::fencing::lost_node::LostNodeSearch;
use tokio::sync::oneshot;

use super::{BackgroundResult, Driver};

pub(super) struct SearchedConfirmation {
    request: Request,
    reply: oneshot::Sender<Answer>,
    node: NodeName,
    answers_at: Option<IpAddr>,
}

impl Driver {
    pub(super) fn take_confirmation(&mut self, mut request: Request, reply: oneshot::Sender<Answer>) {
        let Command::AcknowledgeFence { node, force } = &mut request.command else { return };
        let node = node.clone();
        // Members of release 0.6.0 would drop the field, and all members must store the same request.
        let is_forced = std::mem::take(force);
        if is_forced {
            tracing::warn!("{} has confirmed that {node} is off, whether or not it answers", request.origin);
        }
        let Some(search) = self.search_for(&node).filter(|_| !is_forced) else {
            return self.take_request(request, reply);
        };
        let done = self.beside.clone();
        self.tasks.spawn(async move {
            let searched = SearchedConfirmation { request, reply, node, answers_at: search.run().await };
            let _ = done.send(BackgroundResult::LostNodeSearched(Box::new(searched))).await;
        });
    }

    /// `None`: the node is not waiting to be fenced, so the engine refuses the request.
    fn search_for(&self, name: &NodeName) -> Option<LostNodeSearch> {
        let (conf, state) = self.conf.model.as_ref().zip(self.engine.replicated())?;
        let node = conf.node(name).filter(|node| state.lost.contains_key(&node.id))?;
        let held =
            conf.services.iter().filter(|it| state.services.get(&it.name).is_some_and(|it| it.owner == Some(node.id)));
        let identities = &self.evidence.ledger.identities;
        let others = identities.iter().filter(|(other, _)| *other != name).flat_map(|(_, it)| it.hardware.clone());
        Some(LostNodeSearch {
            links: link_addresses(node, self.options.paths.corosync_dir()),
            floating: held.flat_map(floating_addresses).map(|it| it.address).collect(),
            identity: identities.get(name).cloned().unwrap_or_default(),
            other_hardware: others.collect(),
        })
    }

    pub(super) fn take_searched(
        &mut self,
        SearchedConfirmation { request, reply, node, answers_at }: SearchedConfirmation,
    ) {
        // A request that is sent again keeps its first answer, and the node may have rejoined meanwhile.
        let is_open = self.engine.outcome(&request.id).is_none() && self.search_for(&node).is_some();
        let Some(address) = answers_at.filter(|_| is_open) else { return self.take_request(request, reply) };
        let text = sentence!(
            "{node} is still running: it answers at {address}. Switch it off first. If you are certain that it runs no \
             services, run: fence_ack_manual --force {word}",
            node,
            address = address.to_string(),
            word = shell_word(&node)
        );
        tracing::warn!("request {} by {} was refused: {text}", request.command.verb(), request.origin);
        drop(reply.send(Answer::Refused(Refusal { code: ResultCode::Failure, text: text.into() })));
    }
}
