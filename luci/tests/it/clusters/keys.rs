//! The keys of other managers, and the certificate for browsers.

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

use crate::fake::Fake;
use crate::support::program::{Program, client};
use crate::support::stage::stage;

const PAGE: &str = "/clusters/alpha/managers";

#[tokio::test]
async fn other_manager_is_revoked_by_its_pasted_fingerprint() {
    let (mut stage, lost) = (stage(Fake::new(), &["node1", "node2"]).await, "ab".repeat(32));
    let listed = stage.browser.get("/api/v1/clusters/alpha/managers").await.body;
    let listed: serde_json::Value = serde_json::from_str(&listed).expect("JSON");
    let own = listed["managers"][0]["fingerprint"].as_str().expect("fingerprint");
    stage.fake.change(|world| world.nodes.values_mut().for_each(|node| node.pinned.extend([lost.clone()])));
    assert!(stage.browser.get(PAGE).await.text().contains(&lost[..12]));
    for (typed, answer) in [
        (own, "cannot revoke its own access"),
        ("abab", "at least the first 12 digits"),
        (" “AB:AB:AB:AB:AB:AB” ", "the corosync authentication key"),
    ] {
        let page = stage.browser.submit(PAGE, PAGE, &[("fingerprint", typed)]).await.text();
        assert!(page.contains(answer), "{typed}: {page}");
    }
    assert!(!stage.browser.get(PAGE).await.text().contains(&lost[..12]));
    assert!(stage.browser.get("/audit").await.text().contains("is revoked on node1, node2"));
}

/// A root, a chain from its intermediate authority, and the key.
fn issue(name: &str) -> [String; 3] {
    let key = || KeyPair::generate().expect("key");
    let authority = |level: &str| {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, format!("{name} {level}"));
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
    };
    let root = CertifiedIssuer::self_signed(authority("root"), key()).expect("root");
    let (middle, own) = (CertifiedIssuer::signed_by(authority("middle"), key(), &root).expect("authority"), key());
    let leaf = CertificateParams::new(["127.0.0.1".to_owned()]).and_then(|it| it.signed_by(&own, &middle));
    [root.pem(), leaf.expect("certificate").pem() + middle.pem().as_str(), own.serialize_pem()]
}

#[tokio::test]
async fn whole_chain_is_sent_and_a_renewed_one_needs_no_restart() {
    let (state, first, second) = (tempfile::tempdir().expect("folder"), issue("first"), issue("second"));
    let write = |name: &str, text: &str| std::fs::write(state.path().join(name), text).expect("written");
    write("server.crt", &first[1]);
    write("server.key", &first[2]);
    let luci = Program::start(&["env"], state.path()).await;
    let is_trusted = async |root: &str| {
        let root = reqwest::Certificate::from_pem(root.as_bytes()).expect("root");
        let client = client().tls_danger_accept_invalid_certs(false).tls_certs_only([root]).build().expect("client");
        client.get(luci.url("/login")).send().await.is_ok()
    };
    assert!(is_trusted(&first[0]).await, "the intermediate certificate is missing");
    write("server.crt", &second[1].replace('\n', "\r\n"));
    assert!(is_trusted(&first[0]).await, "half a renewal has ended the service");
    write("server.key", &second[2]);
    assert!(is_trusted(&second[0]).await && !is_trusted(&first[0]).await);
}
