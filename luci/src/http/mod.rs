//! The web server: routes, sessions, forms and error pages. Handlers are thin: they parse the request, call `app` once,
//! and render a view or redirect. GET requests change nothing, and every form contains the session's CSRF token. One
//! table lists all routes with their required roles (`routes`), and `auth` enforces them.

pub mod accounts;
mod api;
mod assets;
mod auth;
mod clusters;
mod configuration;
mod fallback;
mod fencing;
mod health;
mod history;
mod layout;
mod lists;
mod live;
mod manual;
mod metrics;
mod nodes;
mod overview;
mod placement;
pub mod resources;
mod services;
mod session;
mod state;
mod storage;
mod tasks;

use std::time::Duration;

use axum::extract::DefaultBodyLimit;
use axum::http::{HeaderName, HeaderValue, header};
use axum::{Router, middleware};
use backend::app::App;
use backend::proxies;
use backend::repo::accounts::users::Role;
use tower_http::csrf::CsrfLayer;
use tower_http::set_header::SetResponseHeaderLayer;
use tower_http::trace::TraceLayer;

use self::auth::{get, post};
use self::layout::error::BODY_MAX_BYTES;
use self::state::RouterState;

pub use auth::{AccessRule, Route};
pub use layout::error::PageError;
pub use manual::topics::help_for_route;
pub use session::{PostedForm, SESSION_COOKIE};

/// No external and no inline resources.
const CSP: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                   font-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'";

/// All routes with their access rules. The router, the tests of roles and the OpenAPI document are generated from this
/// list.
pub fn routes() -> Vec<Route> {
    let mut routes = entrance();
    routes.extend(cluster_pages());
    routes.extend(configuration_pages());
    routes.extend(everyday_pages());
    routes.extend(services::databases::routes());
    routes.extend(services::applications::routes());
    routes.extend(services::backups::routes());
    routes.extend(api::routes());
    routes
}

/// The router of the server.
pub fn router(app: App) -> Router {
    let sides = axum::Extension(layout::sidebar::MenuCache::default());
    let clients = middleware::from_fn_with_state(app.proxies.clone(), proxies::find_client);
    let pages =
        auth::behind_the_door(&app, routes()).fallback(fallback::not_found).layer(sides).with_state(RouterState(app));
    let header = |name: HeaderName, value: &'static str| {
        SetResponseHeaderLayer::if_not_present(name, HeaderValue::from_static(value))
    };
    pages
        .layer(DefaultBodyLimit::max(BODY_MAX_BYTES))
        .layer(middleware::from_fn(fallback::discard_large_upload))
        .layer(CsrfLayer::new())
        .layer(middleware::from_fn(fallback::as_page))
        .layer(middleware::from_fn(auth::speak))
        .layer(clients)
        .layer(header(header::CONTENT_SECURITY_POLICY, CSP))
        .layer(header(header::X_CONTENT_TYPE_OPTIONS, "nosniff"))
        .layer(header(header::X_FRAME_OPTIONS, "DENY"))
        .layer(header(header::REFERRER_POLICY, "same-origin"))
        .layer(header(header::CACHE_CONTROL, "no-store"))
        .layer(header(HeaderName::from_static("cross-origin-opener-policy"), "same-origin"))
        .layer(header(HeaderName::from_static("permissions-policy"), "camera=(), microphone=(), geolocation=()"))
        .layer(TraceLayer::new_for_http())
}

/// Maximum time for open connections to finish when luci stops.
pub const GRACE: Duration = Duration::from_secs(5);

const VIEWER: Role = Role::Viewer;
const OPERATOR: Role = Role::Operator;
const ADMINISTRATOR: Role = Role::Administrator;

fn entrance() -> Vec<Route> {
    vec![
        get("/static/{*path}", AccessRule::Open, assets::asset),
        get("/favicon.ico", AccessRule::Open, assets::favicon),
        get("/login", AccessRule::Open, accounts::login::login_form),
        post("/login", AccessRule::Open, accounts::login::login),
        post("/login/code", AccessRule::Open, accounts::login::login_code),
        post("/logout", AccessRule::Entering, accounts::login::logout),
        get("/setup", AccessRule::Open, accounts::login::setup_form),
        post("/setup", AccessRule::Open, accounts::login::setup),
        get("/", AccessRule::Account, clusters::pages::home),
        get("/clusters", AccessRule::Account, clusters::pages::clusters),
        post("/clusters-order", AccessRule::Account, clusters::pages::order_clusters),
        get("/create-cluster", AccessRule::Luci(ADMINISTRATOR), clusters::pages::create_form),
        post("/create-cluster", AccessRule::Luci(ADMINISTRATOR), clusters::pages::create),
        get("/add-cluster", AccessRule::Luci(ADMINISTRATOR), clusters::pages::add_form),
        post("/add-cluster", AccessRule::Luci(ADMINISTRATOR), clusters::pages::add),
        get("/import-heartbeat", AccessRule::Luci(ADMINISTRATOR), clusters::import::heartbeat_form),
        post("/import-heartbeat", AccessRule::Luci(ADMINISTRATOR), clusters::import::heartbeat_submit),
        get("/import-pacemaker", AccessRule::Luci(ADMINISTRATOR), clusters::import::pacemaker_form),
        post("/import-pacemaker", AccessRule::Luci(ADMINISTRATOR), clusters::import::pacemaker_submit),
        get("/events-stream", AccessRule::Account, live::home_stream),
        get("/tasks", AccessRule::Account, tasks::pages::task_list),
        get("/tasks/{task}", AccessRule::Task(VIEWER), tasks::pages::task),
        get("/tasks/{task}/login", AccessRule::Task(ADMINISTRATOR), services::templates::login),
        post("/tasks/{task}/confirm", AccessRule::Task(ADMINISTRATOR), tasks::pages::confirm_task),
        post("/tasks/{task}/retry", AccessRule::Task(ADMINISTRATOR), tasks::pages::retry_task),
        post("/tasks/{task}/give-up", AccessRule::OwnTask, tasks::pages::give_up_task),
        post("/tasks/{task}/hand-back", AccessRule::Task(ADMINISTRATOR), tasks::pages::hand_back),
        post("/tasks/{task}/stop", AccessRule::Task(ADMINISTRATOR), nodes::maintenance::stop),
        get("/tasks/{task}/events-stream", AccessRule::Task(VIEWER), live::task_stream),
        get("/manual", AccessRule::Entering, manual::pages::index),
        get("/manual/{*path}", AccessRule::Entering, manual::pages::document),
        get("/metrics", AccessRule::Account, metrics::metrics),
        get("/audit", AccessRule::Account, history::audit::audit),
        get("/audit/file", AccessRule::Account, history::audit::audit_file),
        get("/notifications", AccessRule::Luci(ADMINISTRATOR), history::notifications::notifications),
        get("/add-notification", AccessRule::Luci(ADMINISTRATOR), history::notifications::add_form),
        post("/add-notification", AccessRule::Luci(ADMINISTRATOR), history::notifications::add),
        get("/notifications/{channel}", AccessRule::Luci(ADMINISTRATOR), history::notifications::channel),
        post("/notifications/{channel}", AccessRule::Luci(ADMINISTRATOR), history::notifications::change),
        post("/notifications/{channel}/test", AccessRule::Luci(ADMINISTRATOR), history::notifications::test),
        get("/notifications/{channel}/remove", AccessRule::Luci(ADMINISTRATOR), history::notifications::removal_form),
        post("/notifications/{channel}/remove", AccessRule::Luci(ADMINISTRATOR), history::notifications::remove),
        post(
            "/notification-messages/{message}/resend",
            AccessRule::Luci(ADMINISTRATOR),
            history::notifications::resend,
        ),
        get("/users", AccessRule::Luci(ADMINISTRATOR), accounts::users::users),
        post("/users", AccessRule::Luci(ADMINISTRATOR), accounts::users::add_user),
        post("/users-second-factor", AccessRule::Luci(ADMINISTRATOR), accounts::factors::demand),
        get("/users/{name}", AccessRule::Luci(ADMINISTRATOR), accounts::users::user),
        post("/users/{name}/roles", AccessRule::Luci(ADMINISTRATOR), accounts::users::set_roles),
        post("/users/{name}/password", AccessRule::Luci(ADMINISTRATOR), accounts::users::reset_password),
        post("/users/{name}/second-factor/remove", AccessRule::Luci(ADMINISTRATOR), accounts::factors::remove_of),
        post("/users/{name}/sessions/{session}/end", AccessRule::Luci(ADMINISTRATOR), accounts::users::end_session),
        post("/users/{name}/tokens/{token}/revoke", AccessRule::Luci(ADMINISTRATOR), accounts::users::revoke_token),
        post("/users/{name}/status", AccessRule::Luci(ADMINISTRATOR), accounts::users::set_disabled),
        get("/users/{name}/remove", AccessRule::Luci(ADMINISTRATOR), accounts::users::removal_form),
        post("/users/{name}/remove", AccessRule::Luci(ADMINISTRATOR), accounts::users::remove_user),
        get("/account", AccessRule::Account, accounts::preferences::account),
        post("/account/password", AccessRule::Account, accounts::preferences::change_password),
        post("/account/preferences", AccessRule::Account, accounts::preferences::set_preferences),
        get("/account/second-factor", AccessRule::Entering, accounts::factors::factor),
        post("/account/second-factor/begin", AccessRule::Entering, accounts::factors::begin),
        post("/account/second-factor/confirm", AccessRule::Entering, accounts::factors::confirm),
        post("/account/second-factor/remove", AccessRule::Account, accounts::factors::remove),
        post("/account/sessions/{session}/end", AccessRule::Account, accounts::preferences::end_session),
        post("/account/tokens", AccessRule::Account, accounts::preferences::add_token),
        post("/account/tokens/{token}/revoke", AccessRule::Account, accounts::preferences::revoke_token),
    ]
}

fn cluster_pages() -> Vec<Route> {
    vec![
        get("/clusters/{cluster}", AccessRule::Cluster(VIEWER), overview::pages::overview),
        get("/clusters/{cluster}/events-stream", AccessRule::Cluster(VIEWER), live::cluster_stream),
        get("/clusters/{cluster}/remove", AccessRule::Cluster(ADMINISTRATOR), clusters::removal::form),
        post("/clusters/{cluster}/remove", AccessRule::Cluster(ADMINISTRATOR), clusters::removal::remove),
        post("/clusters/{cluster}/lock", AccessRule::Cluster(OPERATOR), services::requests::lock),
        get("/clusters/{cluster}/events", AccessRule::Cluster(VIEWER), history::events::events),
        get("/clusters/{cluster}/events/file", AccessRule::Cluster(VIEWER), history::events::events_file),
        get("/clusters/{cluster}/logs", AccessRule::Cluster(OPERATOR), history::logs::logs),
        get("/clusters/{cluster}/support-bundle", AccessRule::Cluster(OPERATOR), history::logs::bundle_form),
        post("/clusters/{cluster}/support-bundle", AccessRule::Cluster(OPERATOR), history::logs::bundle),
        get("/clusters/{cluster}/availability", AccessRule::Cluster(VIEWER), history::availability::availability),
        get(
            "/clusters/{cluster}/availability/file",
            AccessRule::Cluster(VIEWER),
            history::availability::availability_file,
        ),
        get("/clusters/{cluster}/diagnosis", AccessRule::Cluster(VIEWER), health::diagnosis::diagnosis),
        get("/clusters/{cluster}/checks", AccessRule::Cluster(VIEWER), health::checks::checks),
        post("/clusters/{cluster}/checks", AccessRule::Cluster(OPERATOR), health::checks::check),
        post("/clusters/{cluster}/check-again", AccessRule::Cluster(OPERATOR), health::checks::check_again),
        get("/clusters/{cluster}/risks", AccessRule::Cluster(VIEWER), health::risks::risks),
        post("/clusters/{cluster}/risks", AccessRule::Cluster(ADMINISTRATOR), health::risks::change),
        get("/clusters/{cluster}/storage", AccessRule::Cluster(VIEWER), storage::pages::storage),
        post("/clusters/{cluster}/storage", AccessRule::Cluster(ADMINISTRATOR), storage::pages::change_storage),
        post("/clusters/{cluster}/planned-work", AccessRule::Cluster(OPERATOR), history::notifications::planned_work),
        get("/clusters/{cluster}/set-up", AccessRule::Cluster(VIEWER), clusters::guide::guide),
        get("/clusters/{cluster}/survival", AccessRule::Cluster(VIEWER), health::survival::survival),
        get("/clusters/{cluster}/drills", AccessRule::Cluster(VIEWER), health::drills::list),
        get("/clusters/{cluster}/drills/{task}", AccessRule::Cluster(VIEWER), health::drills::report),
        post("/clusters/{cluster}/drills/{task}/abort", AccessRule::Cluster(ADMINISTRATOR), health::drills::abort),
        get("/clusters/{cluster}/start-drill", AccessRule::Cluster(ADMINISTRATOR), health::drills::confirm),
        post("/clusters/{cluster}/start-drill", AccessRule::Cluster(ADMINISTRATOR), health::drills::start),
        get("/clusters/{cluster}/what-if", AccessRule::Cluster(VIEWER), health::predictions::what_if),
        get(
            "/clusters/{cluster}/services/{service}/why",
            AccessRule::Cluster(VIEWER),
            health::predictions::service_why,
        ),
        get("/clusters/{cluster}/nodes/{node}/why", AccessRule::Cluster(VIEWER), health::predictions::node_why),
        get("/clusters/{cluster}/nodes", AccessRule::Cluster(VIEWER), nodes::nodes),
        post("/clusters/{cluster}/nodes-order", AccessRule::Cluster(OPERATOR), nodes::actions::order_nodes),
        get("/clusters/{cluster}/power-off", AccessRule::Cluster(OPERATOR), clusters::power_off::form),
        post("/clusters/{cluster}/power-off", AccessRule::Cluster(OPERATOR), clusters::power_off::power_off),
        post(
            "/clusters/{cluster}/services-request",
            AccessRule::SomeServices(OPERATOR),
            services::requests::request_services,
        ),
        get("/clusters/{cluster}/maintenance", AccessRule::Cluster(ADMINISTRATOR), nodes::maintenance::form),
        post("/clusters/{cluster}/maintenance", AccessRule::Cluster(ADMINISTRATOR), nodes::maintenance::start),
        get("/clusters/{cluster}/add-node", AccessRule::Cluster(ADMINISTRATOR), nodes::pairing::add_form),
        post("/clusters/{cluster}/add-node", AccessRule::Cluster(ADMINISTRATOR), nodes::pairing::add),
        get("/clusters/{cluster}/nodes/{node}", AccessRule::Cluster(VIEWER), nodes::node),
        post("/clusters/{cluster}/nodes/{node}/properties", AccessRule::Cluster(ADMINISTRATOR), nodes::properties),
        get("/clusters/{cluster}/nodes/{node}/pair", AccessRule::Cluster(ADMINISTRATOR), nodes::pairing::pair_form),
        post("/clusters/{cluster}/nodes/{node}/pair", AccessRule::Cluster(ADMINISTRATOR), nodes::pairing::pair),
        post(
            "/clusters/{cluster}/nodes/{node}/fence-methods",
            AccessRule::Cluster(ADMINISTRATOR),
            fencing::fence_methods::edit_methods,
        ),
        get(
            "/clusters/{cluster}/nodes/{node}/fence-instance",
            AccessRule::Cluster(VIEWER),
            fencing::fence_methods::fence_instance,
        ),
        post(
            "/clusters/{cluster}/nodes/{node}/fence-instance",
            AccessRule::Cluster(ADMINISTRATOR),
            fencing::fence_methods::edit_fence_instance,
        ),
        get(
            "/clusters/{cluster}/nodes/{node}/fence-test",
            AccessRule::Cluster(VIEWER),
            fencing::fence_tests::fence_test,
        ),
        post(
            "/clusters/{cluster}/nodes/{node}/fence-test",
            AccessRule::Cluster(OPERATOR),
            fencing::fence_tests::run_fence_test,
        ),
        get("/clusters/{cluster}/nodes/{node}/delete", AccessRule::Cluster(ADMINISTRATOR), nodes::actions::delete_form),
        post("/clusters/{cluster}/nodes/{node}/delete", AccessRule::Cluster(ADMINISTRATOR), nodes::actions::delete),
        get("/clusters/{cluster}/nodes/{node}/{order}", AccessRule::Cluster(OPERATOR), nodes::actions::order_form),
        post("/clusters/{cluster}/nodes/{node}/{order}", AccessRule::Cluster(OPERATOR), nodes::actions::order),
        get("/clusters/{cluster}/services", AccessRule::Cluster(VIEWER), services::services),
        get("/clusters/{cluster}/add-service", AccessRule::Cluster(ADMINISTRATOR), services::form::create_form),
        post("/clusters/{cluster}/add-service", AccessRule::Cluster(ADMINISTRATOR), services::form::create),
        get("/clusters/{cluster}/services/{service}", AccessRule::Cluster(VIEWER), services::service),
        post(
            "/clusters/{cluster}/services/{service}/request",
            AccessRule::Service(OPERATOR),
            services::requests::request,
        ),
        get(
            "/clusters/{cluster}/services/{service}/rehearse",
            AccessRule::Cluster(ADMINISTRATOR),
            services::templates::rehearse_form,
        ),
        post(
            "/clusters/{cluster}/services/{service}/rehearse",
            AccessRule::Cluster(ADMINISTRATOR),
            services::templates::rehearse,
        ),
        post("/clusters/{cluster}/services/{service}/edit", AccessRule::Cluster(ADMINISTRATOR), services::form::edit),
        get(
            "/clusters/{cluster}/services/{service}/client-check",
            AccessRule::Cluster(ADMINISTRATOR),
            services::client_checks::form,
        ),
        post(
            "/clusters/{cluster}/services/{service}/client-check",
            AccessRule::Cluster(ADMINISTRATOR),
            services::client_checks::save,
        ),
        get(
            "/clusters/{cluster}/services/{service}/delete",
            AccessRule::Cluster(ADMINISTRATOR),
            services::form::delete_form,
        ),
        post(
            "/clusters/{cluster}/services/{service}/delete",
            AccessRule::Cluster(ADMINISTRATOR),
            services::form::delete,
        ),
        get(
            "/clusters/{cluster}/services/{service}/add-resource",
            AccessRule::Cluster(ADMINISTRATOR),
            resources::tree::add_resource_form,
        ),
        post(
            "/clusters/{cluster}/services/{service}/add-resource",
            AccessRule::Cluster(ADMINISTRATOR),
            resources::tree::add_resource,
        ),
        get(
            "/clusters/{cluster}/services/{service}/resources/{place}",
            AccessRule::Cluster(VIEWER),
            resources::tree::resource_form,
        ),
        post(
            "/clusters/{cluster}/services/{service}/resources/{place}",
            AccessRule::Cluster(ADMINISTRATOR),
            resources::tree::edit_resource,
        ),
        post(
            "/clusters/{cluster}/services/{service}/resources/{place}/move",
            AccessRule::Cluster(ADMINISTRATOR),
            resources::tree::move_resource,
        ),
        get(
            "/clusters/{cluster}/services/{service}/resources/{place}/remove",
            AccessRule::Cluster(ADMINISTRATOR),
            resources::tree::remove_form,
        ),
        post(
            "/clusters/{cluster}/services/{service}/resources/{place}/remove",
            AccessRule::Cluster(ADMINISTRATOR),
            resources::tree::remove_resource,
        ),
    ]
}

fn everyday_pages() -> Vec<Route> {
    const ADMIN: AccessRule = AccessRule::Cluster(ADMINISTRATOR);
    vec![
        get("/clusters/{cluster}/tags", ADMIN, clusters::tags::form),
        post("/clusters/{cluster}/tags", ADMIN, clusters::tags::set),
        get("/clusters/{cluster}/destroy", AccessRule::Luci(ADMINISTRATOR), clusters::destroy::form),
        post("/clusters/{cluster}/destroy", AccessRule::Luci(ADMINISTRATOR), clusters::destroy::destroy),
        post("/clusters/{cluster}/services-tags", ADMIN, services::tags::change_several),
        get("/clusters/{cluster}/services/{service}/tags", ADMIN, services::tags::form),
        post("/clusters/{cluster}/services/{service}/tags", ADMIN, services::tags::set),
        get("/clusters/{cluster}/services/{service}/rename", ADMIN, services::naming::rename_form),
        post("/clusters/{cluster}/services/{service}/rename", ADMIN, services::naming::rename),
        get("/clusters/{cluster}/services/{service}/copy", ADMIN, services::naming::copy_form),
        post("/clusters/{cluster}/services/{service}/copy", ADMIN, services::naming::copy),
    ]
}

fn configuration_pages() -> Vec<Route> {
    vec![
        get("/clusters/{cluster}/fence-devices", AccessRule::Cluster(VIEWER), fencing::fence_devices::list),
        get(
            "/clusters/{cluster}/add-fence-device",
            AccessRule::Cluster(ADMINISTRATOR),
            fencing::fence_devices::create_form,
        ),
        post(
            "/clusters/{cluster}/add-fence-device",
            AccessRule::Cluster(ADMINISTRATOR),
            fencing::fence_devices::create,
        ),
        get(
            "/clusters/{cluster}/fence-devices/{name}",
            AccessRule::Cluster(VIEWER),
            fencing::fence_devices::show_device,
        ),
        post(
            "/clusters/{cluster}/fence-devices/{name}",
            AccessRule::Cluster(ADMINISTRATOR),
            fencing::fence_devices::edit,
        ),
        post(
            "/clusters/{cluster}/fence-devices/{name}/delete",
            AccessRule::Cluster(ADMINISTRATOR),
            fencing::fence_devices::delete,
        ),
        get(
            "/clusters/{cluster}/fence-devices/{name}/delete",
            AccessRule::Cluster(ADMINISTRATOR),
            configuration::deletions::fence_device,
        ),
        get("/clusters/{cluster}/network-work", AccessRule::Cluster(ADMINISTRATOR), clusters::network_work::form),
        post("/clusters/{cluster}/network-work", AccessRule::Cluster(ADMINISTRATOR), clusters::network_work::set),
        get("/clusters/{cluster}/managers", AccessRule::Cluster(ADMINISTRATOR), clusters::managers::list),
        post("/clusters/{cluster}/managers", AccessRule::Cluster(ADMINISTRATOR), clusters::managers::revoke),
        get("/clusters/{cluster}/witness", AccessRule::Cluster(ADMINISTRATOR), clusters::witness::form),
        post("/clusters/{cluster}/witness", AccessRule::Cluster(ADMINISTRATOR), clusters::witness::set),
        get("/clusters/{cluster}/witness/remove", AccessRule::Cluster(ADMINISTRATOR), clusters::witness::remove_form),
        post("/clusters/{cluster}/witness/remove", AccessRule::Cluster(ADMINISTRATOR), clusters::witness::remove),
        get("/clusters/{cluster}/set-up-fencing", AccessRule::Cluster(ADMINISTRATOR), fencing::fence_setup::form),
        post("/clusters/{cluster}/set-up-fencing", AccessRule::Cluster(ADMINISTRATOR), fencing::fence_setup::save),
        get("/clusters/{cluster}/fence-test", AccessRule::Cluster(OPERATOR), fencing::fence_tests::confirm_all),
        post("/clusters/{cluster}/fence-test", AccessRule::Cluster(OPERATOR), fencing::fence_tests::test_all),
        get("/clusters/{cluster}/watchdog", AccessRule::Cluster(VIEWER), fencing::watchdog::show),
        post("/clusters/{cluster}/watchdog", AccessRule::Cluster(ADMINISTRATOR), fencing::watchdog::save),
        post("/clusters/{cluster}/fence-key", AccessRule::Cluster(ADMINISTRATOR), fencing::fence_key::send_fence_key),
        post(
            "/clusters/{cluster}/fence-key/file",
            AccessRule::Cluster(ADMINISTRATOR),
            fencing::fence_key::download_fence_key,
        ),
        post(
            "/clusters/{cluster}/move-secrets",
            AccessRule::Cluster(ADMINISTRATOR),
            fencing::fence_devices::move_secrets,
        ),
        get("/clusters/{cluster}/failover-domains", AccessRule::Cluster(VIEWER), placement::failover_domains::domains),
        get(
            "/clusters/{cluster}/add-failover-domain",
            AccessRule::Cluster(ADMINISTRATOR),
            placement::failover_domains::new_domain_form,
        ),
        post(
            "/clusters/{cluster}/add-failover-domain",
            AccessRule::Cluster(ADMINISTRATOR),
            placement::failover_domains::create_domain,
        ),
        get(
            "/clusters/{cluster}/failover-domains/{name}",
            AccessRule::Cluster(VIEWER),
            placement::failover_domains::domain,
        ),
        post(
            "/clusters/{cluster}/failover-domains/{name}",
            AccessRule::Cluster(ADMINISTRATOR),
            placement::failover_domains::edit_domain,
        ),
        post(
            "/clusters/{cluster}/failover-domains/{name}/delete",
            AccessRule::Cluster(ADMINISTRATOR),
            placement::failover_domains::delete_domain,
        ),
        get(
            "/clusters/{cluster}/failover-domains/{name}/delete",
            AccessRule::Cluster(ADMINISTRATOR),
            configuration::deletions::domain,
        ),
        get("/clusters/{cluster}/placement", AccessRule::Cluster(VIEWER), placement::rules::show),
        post(
            "/clusters/{cluster}/placement/relation",
            AccessRule::Cluster(ADMINISTRATOR),
            placement::rules::add_relation,
        ),
        post(
            "/clusters/{cluster}/placement/condition",
            AccessRule::Cluster(ADMINISTRATOR),
            placement::rules::add_condition,
        ),
        post("/clusters/{cluster}/placement/delete", AccessRule::Cluster(ADMINISTRATOR), placement::rules::delete),
        post("/clusters/{cluster}/placement/nodes", AccessRule::Cluster(ADMINISTRATOR), placement::rules::set_nodes),
        get("/clusters/{cluster}/rebalance", AccessRule::Cluster(VIEWER), placement::rules::rebalance_form),
        post("/clusters/{cluster}/rebalance", AccessRule::Cluster(OPERATOR), placement::rules::rebalance),
        get("/clusters/{cluster}/resources", AccessRule::Cluster(VIEWER), resources::list),
        get("/clusters/{cluster}/add-resource", AccessRule::Cluster(ADMINISTRATOR), resources::create_form),
        post("/clusters/{cluster}/add-resource", AccessRule::Cluster(ADMINISTRATOR), resources::create),
        get("/clusters/{cluster}/resources/{kind}/{name}", AccessRule::Cluster(VIEWER), resources::resource),
        post("/clusters/{cluster}/resources/{kind}/{name}", AccessRule::Cluster(ADMINISTRATOR), resources::edit),
        post(
            "/clusters/{cluster}/resources/{kind}/{name}/delete",
            AccessRule::Cluster(ADMINISTRATOR),
            resources::delete,
        ),
        get(
            "/clusters/{cluster}/resources/{kind}/{name}/delete",
            AccessRule::Cluster(ADMINISTRATOR),
            configuration::deletions::resource,
        ),
        get("/clusters/{cluster}/configure", AccessRule::Cluster(VIEWER), configuration::versions::configure),
        get("/clusters/{cluster}/configure/quorum", AccessRule::Cluster(VIEWER), configuration::settings::quorum),
        post(
            "/clusters/{cluster}/configure/quorum",
            AccessRule::Cluster(ADMINISTRATOR),
            configuration::settings::set_quorum,
        ),
        get("/clusters/{cluster}/configure/network", AccessRule::Cluster(VIEWER), configuration::settings::network),
        post(
            "/clusters/{cluster}/configure/network",
            AccessRule::Cluster(ADMINISTRATOR),
            configuration::settings::set_network,
        ),
        get(
            "/clusters/{cluster}/configure/connectivity",
            AccessRule::Cluster(VIEWER),
            configuration::settings::connectivity_settings,
        ),
        post(
            "/clusters/{cluster}/configure/connectivity",
            AccessRule::Cluster(ADMINISTRATOR),
            configuration::settings::set_connectivity,
        ),
        get(
            "/clusters/{cluster}/configure/logging",
            AccessRule::Cluster(VIEWER),
            configuration::settings::log_settings,
        ),
        post(
            "/clusters/{cluster}/configure/logging",
            AccessRule::Cluster(ADMINISTRATOR),
            configuration::settings::set_logging,
        ),
        get(
            "/clusters/{cluster}/configure/fence-daemon",
            AccessRule::Cluster(VIEWER),
            configuration::settings::fence_daemon,
        ),
        post(
            "/clusters/{cluster}/configure/fence-daemon",
            AccessRule::Cluster(ADMINISTRATOR),
            configuration::settings::set_fence_daemon,
        ),
        get("/clusters/{cluster}/configure/rgmanager", AccessRule::Cluster(VIEWER), configuration::settings::rgmanager),
        post(
            "/clusters/{cluster}/configure/rgmanager",
            AccessRule::Cluster(ADMINISTRATOR),
            configuration::settings::set_rgmanager,
        ),
        get(
            "/clusters/{cluster}/configure/versions/{version}",
            AccessRule::Cluster(VIEWER),
            configuration::versions::version,
        ),
        post(
            "/clusters/{cluster}/configure/versions/{version}/bring-back",
            AccessRule::Cluster(ADMINISTRATOR),
            configuration::versions::bring_back,
        ),
        get(
            "/clusters/{cluster}/configure/versions/{version}/bring-back",
            AccessRule::Cluster(ADMINISTRATOR),
            configuration::versions::confirm_bring_back,
        ),
        get("/clusters/{cluster}/configure/compare", AccessRule::Cluster(VIEWER), configuration::versions::compare),
        get("/clusters/{cluster}/draft", AccessRule::Cluster(ADMINISTRATOR), configuration::drafts::review),
        post("/clusters/{cluster}/draft/begin", AccessRule::Cluster(ADMINISTRATOR), configuration::drafts::begin),
        post("/clusters/{cluster}/draft/undo", AccessRule::Cluster(ADMINISTRATOR), configuration::drafts::undo),
        post("/clusters/{cluster}/draft/move", AccessRule::Cluster(ADMINISTRATOR), configuration::drafts::move_on),
        post("/clusters/{cluster}/draft/apply", AccessRule::Cluster(ADMINISTRATOR), configuration::drafts::apply),
        post("/clusters/{cluster}/draft/discard", AccessRule::Cluster(ADMINISTRATOR), configuration::drafts::discard),
        get(
            "/clusters/{cluster}/configure/text",
            AccessRule::Cluster(ADMINISTRATOR),
            configuration::versions::text_form,
        ),
        post("/clusters/{cluster}/configure/text", AccessRule::Cluster(ADMINISTRATOR), configuration::versions::text),
    ]
}
