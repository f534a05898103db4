//! Adds the diagnosis of a node to the failure of a step.

use management::health::diagnosis::Cause;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Text;

use crate::runner::cluster::Cluster;

/// The cause with this code, its advice and its command. `None` if the node reports no such cause with a command.
pub(crate) async fn diagnosed_remedy(
    cluster: &dyn Cluster,
    node: &NodeName,
    service: Option<&ServiceName>,
    code: &str,
) -> Option<Text> {
    let call = service.map_or(calls::DIAGNOSIS, |service| calls::DIAGNOSIS.with("service", service.as_str()));
    let causes = cluster.call(node, call, &()).await.ok()?.causes;
    let Cause { problem, advice, command, .. } = causes.into_iter().find(|cause| cause.code == code)?;
    let remedy = sentence!("{advice} {command}", advice, command = command?);
    if problem.ends_with('.') {
        Some(sentence!("{first} {rest}", first = problem, rest = remedy).into())
    } else {
        Some(Text::sentences([problem, remedy.into()]))
    }
}
