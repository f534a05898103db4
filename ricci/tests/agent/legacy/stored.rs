//! Configurations that a client of the original protocol stores and activates later, and the schema.

use std::process::Command;
use std::sync::{Arc, Mutex};

use model::conf::{Document, digest, load_view};
use model::control_socket::{PutConfResult, Reply, SocketRequest};
use model::status::{ClusterStatus, ConfInForce};

use super::{Client, ONE_NODE, conf, node, paired, set_conf, value};
use crate::support::{FakeRgmanager, Node, empty_status};

const SUCCESS: &str = "name=\"success\" type=\"boolean\" value=\"true\"";
const WEB: &str = "<rm><service name=\"web\"/></rm>";

fn version(number: u32, more: &str) -> String {
    conf("one", number, ONE_NODE, more)
}

fn file(text: &str) -> String {
    format!("<?xml version=\"1.0\"?>\n{text}\n")
}

/// A running cluster with version 5. The list holds every configuration that has been active.
fn cluster(node: &Node) -> (FakeRgmanager, Arc<Mutex<Vec<String>>>) {
    let history = Arc::new(Mutex::new(vec![file(&version(5, WEB))]));
    std::fs::create_dir_all(node.conf_path().parent().unwrap()).unwrap();
    std::fs::write(node.conf_path(), file(&version(5, WEB))).unwrap();
    let (held, path) = (Arc::clone(&history), node.conf_path());
    let rgmanager = FakeRgmanager::listen(node, move |ask| {
        let mut history = held.lock().unwrap();
        if let SocketRequest::PutConf { text, .. } = ask {
            std::fs::write(&path, text).unwrap();
            history.push(text.clone());
        }
        let text = history.last().unwrap().clone();
        let (version, digest) = (load_view(&text).unwrap().version, digest(&text));
        vec![match ask {
            SocketRequest::PutConf { .. } => {
                Reply::PutConf { result: PutConfResult::Accepted { version, digest, findings: vec![] } }
            }
            SocketRequest::Status => {
                let conf = Some(ConfInForce { version, digest });
                Reply::Status { status: Box::new(ClusterStatus { conf, ..empty_status() }) }
            }
            _ => Reply::Conf { version, digest, text },
        }]
    });
    (rgmanager, history)
}

async fn propagate(client: &mut Client, text: &str) -> String {
    let vars = format!("{}<var name=\"cluster.conf\" type=\"xml\">{text}</var>", value("propagate", "true"));
    client.call("cluster", "set_cluster.conf", &vars).await
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_steps_become_active_together_by_each_way_of_activation() {
    for way in ["propagate", "set_cluster_version", "cman_tool"] {
        let node = node();
        let (_rgmanager, history) = cluster(&node);
        let mut client = paired(&node).await;
        let last = version(8, "<rm><service name=\"web\" recovery=\"relocate\"/></rm>");
        let invalid = version(7, "<rm><service name=\"web\" domain=\"missing\"/></rm>");
        for step in [version(6, "<rm/>"), invalid, last.clone()] {
            assert!(set_conf(&mut client, &step).await.contains(SUCCESS), "{step}");
            assert!(client.call("cluster", "get_cluster.conf", "").await.contains(&step), "{step}");
        }
        assert_eq!(history.lock().unwrap().len(), 1, "the service was removed from the running cluster");
        match way {
            "propagate" => assert!(propagate(&mut client, &last).await.contains(SUCCESS)),
            "cman_tool" => {
                let mut command = Command::new(env!("CARGO_BIN_EXE_cman_tool"));
                command.args(["version", "-r"]).env("RICCI_STATE_DIR", node.path("state"));
                command.env("CLUSTER_CONF", node.conf_path()).env("RGMANAGER_SOCKET", node.path("rgmanager.sk"));
                let output = command.output().unwrap();
                assert!(output.status.success(), "{output:?}");
            }
            function => assert!(client.call("cluster", function, &value("version", "8")).await.contains(SUCCESS)),
        }
        assert_eq!(history.lock().unwrap()[1..], [file(&last)], "{way}");
    }
}

#[tokio::test]
async fn stored_steps_never_undo_a_change_by_somebody_else() {
    let node = node();
    let (_rgmanager, history) = cluster(&node);
    let mut client = paired(&node).await;
    set_conf(&mut client, &version(9, "<rm/>")).await;
    let theirs = version(6, "<rm><service name=\"mail\"/></rm>");
    history.lock().unwrap().push(file(&theirs));
    assert!(client.call("cluster", "get_cluster.conf", "").await.contains(&theirs));
    let told = set_conf(&mut client, &version(6, "<rm/>")).await;
    assert!(told.contains("version 6 is not higher than the active version 6"), "{told}");
}

#[tokio::test]
async fn stored_configuration_takes_effect_at_the_next_start() {
    let node = node();
    let (rgmanager, _) = cluster(&node);
    std::fs::create_dir_all(node.path("etc/corosync")).unwrap();
    std::fs::write(node.path("etc/corosync/authkey"), [7; 256]).unwrap();
    let mut client = paired(&node).await;
    let next = version(6, "<totem token=\"20000\"/>");
    set_conf(&mut client, &next).await;
    assert_eq!(std::fs::read_to_string(node.conf_path()).unwrap(), file(&version(5, WEB)));
    drop(rgmanager);
    let _ = std::fs::remove_file(node.path("rgmanager.sk"));
    // The start itself fails, because this node has no corosync.
    client.call("cluster", "start_node", "").await;
    assert_eq!(std::fs::read_to_string(node.conf_path()).unwrap(), file(&next));
}

#[tokio::test]
async fn sync_adds_no_blanks() {
    let node = node();
    let (_rgmanager, history) = cluster(&node);
    let mut client = paired(&node).await;
    let padded = |number: u32| {
        format!(
            "<cluster config_version=\"{number}\" name=\"one\">  <clusternodes>    {ONE_NODE}  </clusternodes>  \
             <rm>    <service name=\"web\"/>  </rm></cluster>"
        )
    };
    for number in [5, 6] {
        assert!(propagate(&mut client, &padded(number)).await.contains(SUCCESS));
    }
    assert_eq!(history.lock().unwrap()[1..], [file(&version(6, WEB))]);
}

#[tokio::test]
async fn schema_describes_sections_and_resource_types() {
    let node = node();
    let told = paired(&node).await.call("cluster", "get_cluster_schema", "").await;
    let grammar = &told[told.find("<grammar ").unwrap()..told.rfind("</var>").unwrap()];
    let (schema, findings) = Document::parse(grammar);
    assert_eq!(findings, []);
    for path in [
        "/grammar/start/element[@name='cluster']/zeroOrMore/choice/element[@name='totem']/optional/attribute[@name='token']",
        "/grammar/define[@name='IP']/element[@name='ip']/optional/attribute[@name='address']",
    ] {
        assert_eq!(schema.select(path).len(), 1, "{path}");
    }
    for id in schema.descendants(schema.root().unwrap()).into_iter().filter(|id| schema.name(*id) == "ref") {
        let name = schema.attribute(id, "name").unwrap();
        assert_eq!(schema.select(&format!("/grammar/define[@name='{name}']")).len(), 1, "{name}");
    }
}
