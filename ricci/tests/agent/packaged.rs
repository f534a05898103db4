//! Checks every packaged agent on this machine through ricci: it is listed and its schema is read. Unusable agents are
//! reported with their own error message. The output has a table of the results.

#![expect(clippy::print_stdout, reason = "this test prints a table of results")]

use std::collections::BTreeMap;
use std::os::unix::fs::symlink;
use std::time::{Duration, Instant};

use crate::offline;
use crate::support::{Manager, Node};
use management::wire::api::{
    AgentOutput, AgentSummary, FenceTest, FenceTestAction, FenceTestResponse, ValidateAgentResponse, path,
};
use model::agents::metadata::{AgentClass, AgentSchema, ParameterType, check, parse};

#[derive(Default)]
struct Counts {
    agents: usize,
    read: usize,
    promotable: usize,
    parameters: usize,
    secrets: usize,
    required: usize,
    by_type: BTreeMap<&'static str, usize>,
    remarks: Vec<String>,
    impossible: Vec<String>,
    /// The number of times that `validate-all` gave each result with the defaults.
    validated: BTreeMap<String, usize>,
    unvalidated: Vec<String>,
}

impl Counts {
    fn note_validation(&mut self, name: &str, validated: ValidateAgentResponse) {
        let word = match &validated.said {
            None => "offers none".to_owned(),
            Some(AgentOutput { code: None, .. }) => "no answer".to_owned(),
            Some(AgentOutput { code: Some(code), .. }) => format!("{code} ({})", model::rhel6_text::ocf_meaning(*code)),
        };
        if validated.said.as_ref().is_none_or(|said| said.code.is_none()) {
            self.unvalidated.push(format!("{name}: validate-all {word}"));
        }
        *self.validated.entry(word).or_default() += 1;
    }

    fn note_test(&mut self, name: &str, tested: Option<FenceTestResponse>) {
        let word = match &tested {
            None => "offers none".to_owned(),
            Some(FenceTestResponse { code: None, .. }) => "no answer".to_owned(),
            Some(FenceTestResponse { code: Some(code), .. }) => format!("exit {code}"),
        };
        if tested.as_ref().is_none_or(|tested| !tested.succeeded) {
            let said = tested.map(|tested| tested.output).unwrap_or_default();
            let reason = said.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or_default();
            self.unvalidated.push(format!("{name}: validate-all {word} {reason}"));
        }
        *self.validated.entry(word).or_default() += 1;
    }
}

/// Has a fence agent validate arguments for a device on this machine, without accessing it. `None`: its metadata offers
/// no such action.
async fn try_fence(node: &Node, manager: &Manager, name: &str, schema: &AgentSchema) -> Option<FenceTestResponse> {
    schema.actions.iter().find(|action| action.name == "validate-all")?;
    let usual = ["ip", "username", "password", "plug"];
    let wanted = schema.parameters.iter().filter(|known| known.required || usual.contains(&known.name.as_str()));
    let arguments = wanted.filter(|known| !["action", "option"].contains(&known.name.as_str()));
    let arguments = arguments.map(|known| {
        let value = if known.name == "ip" { "127.0.0.1" } else { "1" };
        (known.name.clone(), value.to_owned())
    });
    let test =
        FenceTest { agent: name.to_owned(), arguments: arguments.collect(), action: FenceTestAction::ValidateAll };
    let response = manager.post(node, path::FENCE_TEST, &serde_json::to_value(test).unwrap()).await;
    assert!(response.status().is_success(), "{name}: {}", response.text().await.unwrap());
    Some(response.json().await.unwrap())
}

/// Has an agent validate its own defaults, with a placeholder for each required parameter that has none.
async fn validate(node: &Node, manager: &Manager, name: &str, schema: &AgentSchema) -> ValidateAgentResponse {
    let required = schema.parameters.iter().filter(|known| known.required);
    let given: Vec<(&str, &str)> = required.map(|known| (known.name.as_str(), "1")).collect();
    let body = serde_json::json!({ "parameters": given });
    let response = manager.post(node, &format!("/v1/agents/resource/{name}/validate"), &body).await;
    assert!(response.status().is_success(), "{name}: {}", response.text().await.unwrap());
    response.json().await.unwrap()
}

fn type_name(kind: &ParameterType) -> &'static str {
    match kind {
        ParameterType::String => "string",
        ParameterType::Integer { .. } => "integer",
        ParameterType::Boolean => "boolean",
        ParameterType::Seconds => "seconds",
        ParameterType::Select { .. } => "select",
    }
}

/// Waits for ricci's own queries. Requests beside them would run more agents at once, and some of them twice.
async fn complete_list(node: &Node, manager: &Manager, class: &str) -> Vec<AgentSummary> {
    let begun = Instant::now();
    loop {
        let list = manager.json(node, &format!("/v1/agents/{class}")).await;
        let list: Vec<AgentSummary> = serde_json::from_value(list).unwrap();
        if list.iter().all(|agent| agent.digest.is_some() || agent.problem.is_some()) {
            return list;
        }
        assert!(begun.elapsed() < Duration::from_secs(900), "{list:?}");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

async fn count(node: &Node, manager: &Manager, class: &str) -> Counts {
    let mut counts = Counts::default();
    for agent in complete_list(node, manager, class).await {
        if offline::is_for_cloud(&agent.name) {
            continue;
        }
        counts.agents += 1;
        let response = manager.get(node, &format!("/v1/agents/{class}/{}/schema", agent.name)).await;
        let status = response.status();
        let body = response.text().await.unwrap();
        if !status.is_success() {
            counts.impossible.push(format!("{}: {body}", agent.name));
            continue;
        }
        let schema: AgentSchema = serde_json::from_str(&body).unwrap();
        counts.read += 1;
        counts.promotable += usize::from(schema.promotable);
        counts.impossible.extend(schema.impossible().map(|why| format!("{}: {why}", agent.name)));
        counts.remarks.extend(
            schema.remarks.iter().map(|remark| {
                format!("{} {}: {}", agent.name, remark.parameter.as_deref().unwrap_or("-"), remark.text)
            }),
        );
        // Without parameters, exactly the required ones are reported.
        let required: Vec<&str> =
            schema.parameters.iter().filter(|known| known.required).map(|known| known.name.as_str()).collect();
        let missing = check(&schema, &[]);
        let missing: Vec<&str> = missing.iter().map(|complaint| complaint.parameter.as_str()).collect();
        assert_eq!(missing, required, "{}", agent.name);
        if class == "resource" {
            counts.note_validation(&agent.name, validate(node, manager, &agent.name, &schema).await);
        } else {
            counts.note_test(&agent.name, try_fence(node, manager, &agent.name, &schema).await);
        }
        for parameter in &schema.parameters {
            counts.parameters += 1;
            counts.secrets += usize::from(parameter.secret);
            counts.required += usize::from(parameter.required);
            *counts.by_type.entry(type_name(&parameter.kind)).or_default() += 1;
        }
    }
    counts
}

#[tokio::test]
async fn every_packaged_agent_has_a_schema() {
    if offline::ran_again("packaged::every_packaged_agent_has_a_schema") {
        return;
    }
    let mut node = Node::prepare();
    for (ours, packaged) in [("ocf", "/usr/lib/ocf"), ("fence", "/usr/sbin")] {
        std::fs::remove_dir_all(node.path(ours)).unwrap();
        symlink(packaged, node.path(ours)).unwrap();
    }
    node.run();
    let manager = node.paired().await;
    let mut totals = Vec::new();
    for class in ["resource", "fence"] {
        let counts = count(&node, &manager, class).await;
        println!(
            "{class} agents: {} installed, {} schemas, {} promotable; {} parameters ({} required, {} secret): {:?}",
            counts.agents,
            counts.read,
            counts.promotable,
            counts.parameters,
            counts.required,
            counts.secrets,
            counts.by_type
        );
        println!("  validate-all run: {:?}", counts.validated);
        counts.unvalidated.iter().for_each(|line| println!("    {line}"));
        // Every agent that supports the action ran to completion: none hung or failed to start.
        assert!(!counts.validated.contains_key("no answer"), "{:?}", counts.unvalidated);
        println!("  impossible by their own metadata: {}", counts.impossible.len());
        counts.impossible.iter().for_each(|line| println!("    {line}"));
        println!("  against the standard, and understood: {}", counts.remarks.len());
        counts.remarks.iter().for_each(|line| println!("    {line}"));
        totals.push(counts);
    }
    let [resource, fence] = totals.try_into().ok().unwrap();
    assert!(resource.agents >= 100, "install resource-agents: only {} are there", resource.agents);
    assert!(fence.agents >= 40, "install fence-agents: only {} are there", fence.agents);
    // All Debian agents can be parsed. A failure means a gap in our parser or a broken package.
    assert_eq!((resource.read, fence.read), (resource.agents, fence.agents));
}

#[test]
fn extra_output_around_metadata_is_ignored() {
    let noisy = "WARNING: no module\n<?xml version=\"1.0\" ?>\n<resource-agent name=\"x\"/>\n";
    assert_eq!(parse(AgentClass::Fence, noisy).unwrap().name, "x");
}
