//! Load balancers over the API of ricci.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;

use management::setup::balancer::{KernelTable, NodeNetwork, TestedServer};
use management::wire::api::path;
use reqwest::StatusCode;
use serde_json::json;

use crate::support::Node;

/// Answers every request with this page.
fn web_server(page: &'static str) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for client in listener.incoming() {
            let mut client = client.unwrap();
            let _ = client.read(&mut [0; 4096]);
            let _ =
                write!(client, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{page}", page.len());
        }
    });
    port
}

/// Runs ldirectord, which `cargo xtask setup` installs; this needs no LVS support in the kernel.
#[tokio::test]
async fn real_servers_are_tested_by_ldirectord_and_nothing_stays_behind() {
    let node = Node::start();
    let manager = node.paired().await;
    let table: KernelTable = manager.get(&node, path::BALANCER).await.json().await.unwrap();
    assert_eq!(table, KernelTable::default(), "no load balancer runs here");

    let (good, wrong) = (web_server("fine"), web_server("other"));
    let config = format!(
        "negotiatetimeout=5\nvirtual=192.0.2.80:80\n    real=127.0.0.1:{good} masq\n    real=127.0.0.1:{wrong} masq\n    \
            real=127.0.0.1:1 masq\n    fallbackcommand=/bin/false\n    service=http\n    receive=\"fine\"\n"
    );
    let answer = manager.post(&node, path::BALANCER_TEST, &json!({ "config": config })).await;
    assert_eq!(answer.status(), StatusCode::OK, "is ldirectord installed?");
    let servers: Vec<TestedServer> = answer.json().await.unwrap();
    let told: Vec<(Option<bool>, &str)> = servers.iter().map(|one| (one.responds, one.reason.as_str())).collect();
    let expected = [
        (Some(true), "200 OK"),
        (Some(false), "the page does not have the expected text: other"),
        (Some(false), "Can't connect to 127.0.0.1:1 (Connection refused)"),
    ];
    assert_eq!(told, expected);
    let config = "virtual=192.0.2.80:80\n    oops=1\n".to_owned();
    let refused = manager.post(&node, path::BALANCER_TEST, &json!({ "config": config })).await;
    assert_eq!(refused.status(), StatusCode::CONFLICT);
    assert!(refused.text().await.unwrap().contains("refuses the configuration: Unknown command"));
    assert!(!node.path("state/load-balancer-test").exists());
}

#[tokio::test]
async fn network_settings_are_read_from_the_kernel() {
    let node = Node::start();
    let network: NodeNetwork = node.paired().await.get(&node, path::BALANCER_NETWORK).await.json().await.unwrap();
    let setting = std::fs::read_to_string("/proc/sys/net/ipv4/ip_forward").unwrap();
    assert_eq!(network.forwards_ipv4, setting.trim() == "1");
}
