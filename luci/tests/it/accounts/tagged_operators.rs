//! Operators who are limited to the services with a tag.

use axum::http::{Method, StatusCode};
use backend::app::accounts::access;
use backend::repo::accounts::users::Role;
use luci::http::{AccessRule, routes};
use serde_json::{Value, json};

use crate::services::service_changes::{API, body, change, shop, token};
use crate::support::console::Browser;
use crate::support::stage::Stage;

const LIST: &str = "/clusters/alpha/services";

/// `web` has the tag `shop`, to which the account `olga` is limited. Returns her browser.
async fn stage() -> (Stage, Browser) {
    let mut stage = shop().await;
    let tagged = change(&mut stage, "PUT", "/services/web/tags", json!({ "tags": ["shop"] })).await;
    assert_eq!(tagged.status, StatusCode::CREATED, "{}", tagged.body);
    let olga = stage.luci.login_with("olga", None).await;
    stage.done("/users/olga", "/users/olga/roles", &[("tags-alpha", "Shop")]).await;
    (stage, olga)
}

/// The requests that have reached the cluster since the last call.
fn sent(stage: &Stage) -> Vec<String> {
    let requests = stage.fake.change(|world| std::mem::take(&mut world.requests));
    requests.iter().map(|request| management::formats::commands::of_request(&request.command)).collect()
}

#[tokio::test]
async fn only_services_with_the_tag_can_be_operated_on_pages_and_in_the_api() {
    let (stage, mut olga) = stage().await;
    sent(&stage);
    let list = olga.get(LIST).await.body;
    assert!(list.contains("id=\"mark-service:web\"") && !list.contains("id=\"mark-service:db\""), "{list}");
    let one = olga.submit(LIST, &format!("{LIST}/service:db/request"), &[("verb", "enable")]).await;
    assert!(
        one.status == StatusCode::FORBIDDEN && one.text().contains("only services with the tags shop"),
        "{}",
        one.text()
    );
    olga.submit(LIST, &format!("{LIST}/service:web/request"), &[("verb", "restart")]).await;
    let both = [("verb", "freeze"), ("service", "service:db"), ("service", "service:web")];
    olga.submit(LIST, "/clusters/alpha/services-request", &both).await;
    assert!(olga.get(LIST).await.text().contains("this affects db"));
    olga.submit(LIST, "/clusters-order", &[("order", "stop"), ("cluster", "alpha"), ("confirmed", "yes")]).await;
    assert_eq!(sent(&stage), ["clusvcadm -R web", "clusvcadm -Z web"]);
    assert!(stage.fake.change(|world| world.nodes.values().all(|node| node.running)));

    let (whole, reading) =
        (token(&stage.luci, "olga", Role::Operator).await, token(&stage.luci, "olga", Role::Viewer).await);
    let mut ask = async |token: &str, path: &str, sent: Value| {
        olga.json("POST", &format!("{API}{path}"), token, &[], &sent).await
    };
    assert_eq!(ask(&whole, "/services/db/actions/enable", json!({})).await.status, StatusCode::FORBIDDEN);
    assert_eq!(ask(&reading, "/services/web/actions/unfreeze", json!({})).await.status, StatusCode::FORBIDDEN);
    assert_eq!(ask(&whole, "/services/web/actions/unfreeze", json!({})).await.status, StatusCode::ACCEPTED);
    let results = body(&ask(&whole, "/service-actions/disable", json!({ "services": ["db", "web"] })).await);
    assert!(results[0]["error"].is_string() && results[1]["error"].is_null(), "{results}");
    assert_eq!(sent(&stage), ["clusvcadm -U web", "clusvcadm -d web"]);
}

#[tokio::test]
async fn every_other_route_of_operators_and_administrators_is_closed() {
    let (_stage, mut olga) = stage().await;
    let mut tried = 0;
    for route in routes() {
        if !matches!(route.rule, AccessRule::Cluster(role) if role >= Role::Operator) {
            continue;
        }
        let known =
            route.path.replace("{cluster}", "alpha").replace("{service}", "service:web").replace("{node}", "node1");
        let path = known.replace(['{', '}'], "");
        let answer = if route.method == Method::GET {
            olga.head(&path).await
        } else {
            olga.send_empty(route.method.as_str(), &path).await
        };
        assert!(
            answer.text().contains("permission denied: this requires"),
            "{} {path}: {}",
            route.method,
            answer.status
        );
        tried += 1;
    }
    assert!(tried > 100, "{tried}");
}

#[tokio::test]
async fn request_is_refused_if_its_prediction_stops_a_service_without_the_tag() {
    let (mut stage, mut olga) = stage().await;
    stage.fake.change(|world| world.also_stopped = Some(("service:db", false)));
    let request = format!("{LIST}/service:web/request");
    sent(&stage);
    for verb in ["disable", "stop", "restart", "relocate", "unfreeze"] {
        let refused = olga.submit(LIST, &request, &[("verb", verb)]).await;
        assert!(refused.text().contains("this affects db"), "{verb}: {}", refused.text());
    }
    // db would stop without the request, too.
    stage.fake.change(|world| world.also_stopped = Some(("service:db", true)));
    olga.submit(LIST, &request, &[("verb", "restart")]).await;
    stage.fake.change(|world| world.also_stopped = Some(("service:db", false)));
    change(&mut stage, "PUT", "/services/db/tags", json!({ "tags": ["shop"] })).await;
    olga.submit(LIST, &request, &[("verb", "stop")]).await;
    assert_eq!(sent(&stage), ["clusvcadm -R web", "clusvcadm -s web"]);
}

#[tokio::test]
async fn tags_count_as_the_role_of_an_operator_and_cannot_be_combined_with_it() {
    let (mut stage, mut olga) = stage().await;
    let users = body(&stage.browser.get("/api/v1/users").await);
    assert_eq!(users[1]["operator_tags"], json!({ "alpha": ["shop"] }), "{users}");
    let both = [("role-alpha", "operator"), ("tags-alpha", "shop")];
    let refused = stage.browser.submit("/users/olga", "/users/olga/roles", &both).await;
    assert!(refused.text().contains("lets it operate all services of alpha"), "{}", refused.text());
    let account = stage.luci.app.account("olga").await.expect("olga");
    let grants = stage.luci.app.repo.tag_grants_of(account.id).await.expect("grants");
    assert_eq!(access::Access::default().with_tags(grants).highest(), Some(Role::Operator));
    stage.done("/users/olga", "/users/olga/roles", &[("tags-alpha", "")]).await;
    assert_eq!(olga.get(LIST).await.status, StatusCode::NOT_FOUND);
}
