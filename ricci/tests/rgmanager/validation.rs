//! Validation of a configuration by a node's agents: errors name the resource and parameter and quote the agent. An
//! agent that cannot respond affects only its own result.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use model::conf::{Finding, Severity};
use node::conf::validation::validate;
use node::secrets::Secrets;

use crate::never::BlockingPipe;

/// What an agent with one number, one secret and `validate-all` prints for `meta-data`.
const METADATA: &str = r#"meta-data) echo '<resource-agent name="x"><parameters><parameter name="port"><content type="integer"/></parameter><parameter name="password"><content type="string"/></parameter></parameters><actions><action name="start"/><action name="stop"/><action name="monitor"/><action name="validate-all"/></actions></resource-agent>'; exit 0;;"#;

/// Run the tests serially: they depend on agent deadlines, and one of them loads the processors.
static ALONE: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

struct Agents(tempfile::TempDir);

impl Agents {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn root(&self) -> &Path {
        self.0.path()
    }

    fn put(&self, name: &str, body: &str) {
        let path = self.root().join("resource.d/test").join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        let body = body.replace("DIR", self.root().to_str().unwrap());
        std::fs::write(&path, format!("#!/bin/sh\n{body}\n")).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// An agent with valid metadata and the given `validate-all` action.
    fn judging(&self, name: &str, body: &str) {
        self.put(name, &format!("case $1 in {METADATA} esac\n{body}"));
    }

    async fn validate(&self, agents: &[(&str, &str)], present: Option<&str>) -> Vec<Finding> {
        let secrets = Secrets::beside(&self.root().join("cluster.conf"));
        validate(self.root(), &secrets, &conf(agents), present).await
    }

    /// Severity, rule and text of each finding.
    async fn told(&self, agents: &[(&str, &str)]) -> Vec<String> {
        let found = self.validate(agents, None).await;
        found.iter().map(|finding| format!("{:?} {}: {}", finding.severity, finding.rule, finding.text)).collect()
    }
}

/// A service for each agent with these attributes.
fn conf(agents: &[(&str, &str)]) -> String {
    let services: Vec<String> = agents
        .iter()
        .map(|(agent, attributes)| {
            format!("<service name=\"{agent}\"><ocf name=\"{agent}\" provider=\"test\" type=\"{agent}\" {attributes}/></service>\n")
        })
        .collect();
    format!(
        "<cluster name=\"c\" config_version=\"1\"><clusternodes><clusternode name=\"a\" nodeid=\"1\"/></clusternodes><rm>\n{}</rm></cluster>",
        services.concat()
    )
}

/// The kernel counts pages only approximately, so a later reading can be lower than an earlier one.
fn peak_kib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmHWM:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn rejection_includes_resource_parameter_and_agent_message() {
    let _alone = ALONE.lock().await;
    let agents = Agents::new();
    agents.judging("Strict", "echo \"port $OCF_RESKEY_port is for root, not for $OCF_RESKEY_password\" >&2; exit 2");
    agents.judging("Content", "[ \"$1\" = validate-all ] && [ \"$OCF_CHECK_LEVEL\" = 0 ] && exit 0; exit 2");
    let told = agents.told(&[("Strict", "port=\"17\" password=\"geheim\""), ("Content", "port=\"x\"")]).await;
    assert_eq!(
        told,
        [
            "Error agent-refuses: ocf:test:Strict rejects ocf:Strict of service:Strict (validate-all returned 2, invalid \
             argument(s)): \"port 17 is for root, not for (secret)\"; affected parameters: password=(secret), port=17",
            "Error agent-parameter: ocf:test:Content cannot run ocf:Content of service:Content with \
                these settings: port=\"x\" is not valid: enter a whole number",
        ]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_validates_the_resolved_secret_and_the_finding_hides_it() {
    let _alone = ALONE.lock().await;
    let agents = Agents::new();
    agents.judging(
        "Strict",
        "[ \"$OCF_RESKEY_password\" = geheim ] && exit 0; echo \"not $OCF_RESKEY_password\"; exit 2",
    );
    let secrets = Secrets::beside(&agents.root().join("cluster.conf"));
    let asked = [("Strict", "password=\"secret:web-1\"")];
    let told = agents.told(&asked).await;
    assert_eq!(told.len(), 1, "{told:?}");
    assert!(told[0].starts_with("Warning") && told[0].contains("web-1"), "{told:?}");
    secrets.write("web-1", "geheim").unwrap();
    assert_eq!(agents.told(&asked).await, Vec::<String>::new());
    secrets.write("web-2", "sesam").unwrap();
    let told = agents.told(&[("Strict", "password=\"secret:web-2\"")]).await;
    assert_eq!(told.len(), 1, "{told:?}");
    assert!(told[0].starts_with("Error agent-refuses") && !told[0].contains("sesam"), "{told:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn unresponsive_agent_gives_a_warning_and_does_not_delay_others() {
    let _alone = ALONE.lock().await;
    let agents = Agents::new();
    // The agent blocks on a pipe that has no writer.
    let _never = BlockingPipe::at(agents.root().join("never"));
    agents.put("HangsAtOnce", "trap '' TERM; cat DIR/never");
    agents.judging("Hangs", "cat DIR/never");
    agents.judging("Forks", "(cat DIR/never) & echo forked; exit 0");
    // Written beforehand, because the agent has a time limit.
    let mut flood = std::io::Read::take(std::io::repeat(b'x'), 100 << 20);
    std::io::copy(&mut flood, &mut std::fs::File::create(agents.root().join("flood")).unwrap()).unwrap();
    agents.judging("Floods", "cat DIR/flood; echo; echo the end; exit 2");
    agents.judging("Odd", "echo odd; exit 255");
    agents.judging("Vanishes", "rm \"$0\"; exit 0");
    agents.judging("Killed", "kill -9 $$");
    agents.put("NoXml", "echo usage: me");
    agents.put("Silent", "exit 1");
    agents
        .put("Plain", "echo '<resource-agent name=\"x\"><actions><action name=\"start\"/></actions></resource-agent>'");
    let before = peak_kib();
    let names =
        ["HangsAtOnce", "Hangs", "Forks", "Floods", "Odd", "Vanishes", "Killed", "NoXml", "Silent", "Plain", "Missing"];
    let told = agents.told(&names.map(|name| (name, ""))).await.join("\n");
    for expected in [
        "Warning agent-not-asked: ocf:test:HangsAtOnce returned no metadata (no response within 4s; it was killed); ocf:HangsAtOnce of service:HangsAtOnce was not validated",
        "Warning agent-not-asked: ocf:test:Hangs could not validate ocf:Hangs of service:Hangs: no response within 4s; it was killed",
        "Error agent-refuses: ocf:test:Floods rejects ocf:Floods of service:Floods (validate-all \
            returned 2, invalid argument(s)): \"the end\"; no parameters were set",
        "Warning agent-refuses: ocf:test:Odd reports problems with ocf:Odd of service:Odd (validate-all \
            returned 255, unknown): \"odd\"; no parameters were set",
        "Warning agent-not-asked: ocf:test:Killed could not validate ocf:Killed of service:Killed: it \
            was killed by signal 9",
        "Warning agent-not-asked: ocf:test:NoXml returned no metadata (it printed no metadata but \
            \"usage: me\"); ocf:NoXml of service:NoXml was not validated",
        "Warning agent-not-asked: ocf:test:Silent returned no metadata (exit code 1); ocf:Silent of \
            service:Silent was not validated",
        "Warning agent-not-asked: ocf:test:Plain does not support validate-all; ocf:Plain of \
            service:Plain was not validated",
        "Warning agent-not-installed: ocf:Missing of service:Missing requires ocf:test:Missing, which is \
            not installed on this node",
    ] {
        assert!(told.contains(expected), "{expected}\nis not in\n{told}");
    }
    assert!(!told.contains("Forks") && !told.contains("Vanishes"), "{told}");
    let grown = peak_kib().saturating_sub(before);
    assert!(grown < 16_384, "memory grew by {grown} KiB");
}

#[tokio::test(flavor = "multi_thread")]
async fn unchanged_resources_are_not_validated_again() {
    let _alone = ALONE.lock().await;
    let agents = Agents::new();
    agents.judging("Strict", "echo asked >> DIR/asked; exit 2");
    agents.judging("Other", "exit 0");
    let present = conf(&[("Strict", "port=\"17\"")]);
    let found = agents.validate(&[("Strict", "port=\"17\""), ("Other", "")], Some(&present)).await;
    assert_eq!(found, []);
    assert!(!agents.root().join("asked").exists());
    let found = agents.validate(&[("Strict", "port=\"18\""), ("Other", "")], Some(&present)).await;
    assert_eq!(found.iter().map(|finding| finding.severity).collect::<Vec<_>>(), [Severity::Error], "{found:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn many_hung_agents_time_out_within_the_total_limit() {
    let _alone = ALONE.lock().await;
    let agents = Agents::new();
    let _never = BlockingPipe::at(agents.root().join("never"));
    let names: Vec<String> = (0..30).map(|number| format!("Hangs{number:02}")).collect();
    for name in &names {
        agents.put(name, "cat DIR/never");
    }
    let asked: Vec<(&str, &str)> = names.iter().map(|name| (name.as_str(), "")).collect();
    let found = agents.validate(&asked, None).await;
    let last = found.last().unwrap();
    assert!(last.text.contains("the resource agents did not finish within 8s"), "{}", last.text);
    assert!(found.iter().all(|finding| finding.severity == Severity::Warning));
}
