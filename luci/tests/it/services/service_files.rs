//! The files that follow a service, against simulated nodes: the form, the page of the service, the API.

use backend::repo::accounts::users::Role;
use serde_json::json;

use super::replication;
use crate::api::Script;
use crate::support::scene;

const WEB: &str = "/clusters/alpha/services/service%3Aweb";
const API: &str = "/api/v1/clusters/alpha/services/web/files";

#[tokio::test]
async fn files_are_declared_after_a_choice_and_their_versions_are_listed() {
    let (mut stage, form) = (replication::cluster().await, &format!("{WEB}/sync-files"));
    stage.fake.change(|world| world.protocol = Some(model::feature::PROTOCOL));
    scene::write_conf(&mut stage.browser).await;
    stage.browser.wait_for("/clusters/alpha", "data-test=\"service-service:db\"").await;
    for (paths, words) in
        [("proposed", "Choose the node whose files you want to use"), ("/etc/ssh", "specific to each node")]
    {
        let refused = stage.browser.submit(form, form, &[("a-paths", paths)]).await;
        assert!(refused.status == 422 && refused.text().contains(words), "{}", refused.text());
    }
    stage.carry_out(form, &[("a-paths", "Proposed，“/opt/shop/”"), ("a-from", "node1")]).await;
    assert!(stage.conf("node3").contains("files=\"/etc/apache2,/opt/shop\""), "{}", stage.conf("node3"));
    let page = stage.browser.wait_for(WEB, "restore-files-0-91be07f3").await;
    assert!(page.body.contains("shop.conf") && !page.body.contains("<b>shop"), "{}", page.body);
    assert!(stage.browser.get(&format!("{form}?version=0-91be07f3")).await.body.contains("value=\"0-91be07f3\""));
    assert!(!page.body.contains("restore-files-1-5c01d2aa") && !page.text().contains("5c01d2aa"), "{}", page.text());
    assert!(page.text().contains("Version 1 current") && page.text().contains("Failover domain east"));
    let listed = stage.browser.get(form).await;
    assert!(listed.body.contains("name=\"path\" value=\"/opt/shop\"") && !listed.text().contains("proposed"));
    let fewer = [("lists-paths", "yes"), ("path", "/etc/apache2"), ("a-from", "node1")];
    for (fields, change) in
        [(&fewer[..], "Stop synchronizing /opt/shop"), (&fewer[..1], "Stop synchronizing the files")]
    {
        let preview = stage.browser.submit(form, form, fields).await.text();
        assert!(preview.contains(change), "{preview}");
    }

    let mut script = Script::new(&stage.luci, Role::Administrator).await;
    assert_eq!(script.get(API).await["versions"][0]["id"], "1-5c01d2aa");
    for (version, expected) in [("1", 200), ("7", 422)] {
        assert_eq!(script.ask("POST", &format!("{API}/review"), json!({"version": version})).await.0, expected);
    }
    stage.run(&mut script, "/services/web/files/sync", json!({"paths": "none", "accept": true})).await;
    assert!(!stage.conf("node3").contains("files="));
}
