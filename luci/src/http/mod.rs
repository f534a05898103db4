//! The web server: routes, sessions, forms and error pages. Handlers are thin: they parse the request, call `app` once,
//! and render a view or redirect. GET requests change nothing, and every form contains the session's CSRF token. One
//! table lists all routes with their required roles (`routes`), and `auth` enforces them.

mod account;
mod api;
mod assets;
mod audit;
mod auth;
mod availability;
mod bulk;
mod checks;
mod cluster_tags;
mod clusters;
mod conf;
mod consequences;
mod deletions;
mod destroy;
mod diagnosis;
mod drafts;
mod drills;
mod error;
mod events;
mod factors;
mod failover_domains;
mod fallback;
mod fence_devices;
mod fence_key;
mod fence_methods;
mod fence_setup;
mod fence_tests;
mod fenced_nodes;
mod forms;
mod guide;
mod import;
mod live;
pub mod login;
mod logs;
mod maintenance;
mod managers;
mod metrics;
mod network_work;
mod nodes;
mod notifications;
mod overview;
mod pages;
mod parts;
mod placement;
mod predictions;
pub mod resources;
mod risks;
mod services;
mod session;
mod settings;
mod side;
mod state;
mod storage;
mod submit;
mod survival;
mod tasks;
mod users;
mod versions;
mod watchdog;
mod witness;

use std::time::Duration;

use axum::extract::DefaultBodyLimit;
use axum::http::{HeaderName, HeaderValue, header};
use axum::{Router, middleware};
use backend::app::App;
use backend::proxies;
use backend::repo::users::Role;
use tower_http::csrf::CsrfLayer;
use tower_http::set_header::SetResponseHeaderLayer;
use tower_http::trace::TraceLayer;

use self::auth::{get, post};
use self::state::RouterState;

pub use auth::{AccessRule, Route};
pub use error::PageError;
pub use session::{PostedForm, SESSION_COOKIE};

/// Maximum size of a form: a cluster.conf of 1 MiB with every byte escaped.
const BODY_MAX_BYTES: usize = 4 * 1024 * 1024;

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
    let sides = axum::Extension(side::MenuCache::default());
    let clients = middleware::from_fn_with_state(app.proxies.clone(), proxies::find_client);
    let pages =
        auth::behind_the_door(&app, routes()).fallback(fallback::not_found).layer(sides).with_state(RouterState(app));
    let header = |name: HeaderName, value: &'static str| {
        SetResponseHeaderLayer::if_not_present(name, HeaderValue::from_static(value))
    };
    pages
        .layer(DefaultBodyLimit::max(BODY_MAX_BYTES))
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
        get("/login", AccessRule::Open, login::login_form),
        post("/login", AccessRule::Open, login::login),
        post("/login/code", AccessRule::Open, login::login_code),
        post("/logout", AccessRule::Entering, login::logout),
        get("/setup", AccessRule::Open, login::setup_form),
        post("/setup", AccessRule::Open, login::setup),
        get("/", AccessRule::Account, clusters::home),
        get("/clusters", AccessRule::Account, clusters::clusters),
        post("/clusters-order", AccessRule::Account, clusters::order_clusters),
        get("/create-cluster", AccessRule::Luci(ADMINISTRATOR), clusters::create_form),
        post("/create-cluster", AccessRule::Luci(ADMINISTRATOR), clusters::create),
        get("/add-cluster", AccessRule::Luci(ADMINISTRATOR), clusters::add_form),
        post("/add-cluster", AccessRule::Luci(ADMINISTRATOR), clusters::add),
        get("/import-heartbeat", AccessRule::Luci(ADMINISTRATOR), import::heartbeat_form),
        post("/import-heartbeat", AccessRule::Luci(ADMINISTRATOR), import::heartbeat_submit),
        get("/import-pacemaker", AccessRule::Luci(ADMINISTRATOR), import::pacemaker_form),
        post("/import-pacemaker", AccessRule::Luci(ADMINISTRATOR), import::pacemaker_submit),
        get("/events-stream", AccessRule::Account, live::home_stream),
        get("/tasks", AccessRule::Account, tasks::task_list),
        get("/tasks/{task}", AccessRule::Task(VIEWER), tasks::task),
        get("/tasks/{task}/login", AccessRule::Task(ADMINISTRATOR), services::templates::login),
        post("/tasks/{task}/confirm", AccessRule::Task(ADMINISTRATOR), tasks::confirm_task),
        post("/tasks/{task}/retry", AccessRule::Task(ADMINISTRATOR), tasks::retry_task),
        post("/tasks/{task}/give-up", AccessRule::OwnTask, tasks::give_up_task),
        post("/tasks/{task}/hand-back", AccessRule::Task(ADMINISTRATOR), tasks::hand_back),
        post("/tasks/{task}/stop", AccessRule::Task(ADMINISTRATOR), maintenance::stop),
        get("/tasks/{task}/events-stream", AccessRule::Task(VIEWER), live::task_stream),
        get("/metrics", AccessRule::Account, metrics::metrics),
        get("/audit", AccessRule::Account, audit::audit),
        get("/audit/file", AccessRule::Account, audit::audit_file),
        get("/notifications", AccessRule::Luci(ADMINISTRATOR), notifications::notifications),
        get("/add-notification", AccessRule::Luci(ADMINISTRATOR), notifications::add_form),
        post("/add-notification", AccessRule::Luci(ADMINISTRATOR), notifications::add),
        get("/notifications/{channel}", AccessRule::Luci(ADMINISTRATOR), notifications::channel),
        post("/notifications/{channel}", AccessRule::Luci(ADMINISTRATOR), notifications::change),
        post("/notifications/{channel}/test", AccessRule::Luci(ADMINISTRATOR), notifications::test),
        post("/notifications/{channel}/remove", AccessRule::Luci(ADMINISTRATOR), notifications::remove),
        post("/notification-messages/{message}/resend", AccessRule::Luci(ADMINISTRATOR), notifications::resend),
        get("/users", AccessRule::Luci(ADMINISTRATOR), users::users),
        post("/users", AccessRule::Luci(ADMINISTRATOR), users::add_user),
        post("/users-second-factor", AccessRule::Luci(ADMINISTRATOR), factors::demand),
        get("/users/{name}", AccessRule::Luci(ADMINISTRATOR), users::user),
        post("/users/{name}/roles", AccessRule::Luci(ADMINISTRATOR), users::set_roles),
        post("/users/{name}/password", AccessRule::Luci(ADMINISTRATOR), users::reset_password),
        post("/users/{name}/second-factor/remove", AccessRule::Luci(ADMINISTRATOR), factors::remove_of),
        post("/users/{name}/sessions/{session}/end", AccessRule::Luci(ADMINISTRATOR), users::end_session),
        post("/users/{name}/tokens/{token}/revoke", AccessRule::Luci(ADMINISTRATOR), users::revoke_token),
        post("/users/{name}/remove", AccessRule::Luci(ADMINISTRATOR), users::remove_user),
        get("/account", AccessRule::Account, account::account),
        post("/account/password", AccessRule::Account, account::change_password),
        post("/account/preferences", AccessRule::Account, account::set_preferences),
        get("/account/second-factor", AccessRule::Entering, factors::factor),
        post("/account/second-factor/begin", AccessRule::Entering, factors::begin),
        post("/account/second-factor/confirm", AccessRule::Entering, factors::confirm),
        post("/account/second-factor/remove", AccessRule::Account, factors::remove),
        post("/account/sessions/{session}/end", AccessRule::Account, account::end_session),
        post("/account/tokens", AccessRule::Account, account::add_token),
        post("/account/tokens/{token}/revoke", AccessRule::Account, account::revoke_token),
    ]
}

fn cluster_pages() -> Vec<Route> {
    vec![
        get("/clusters/{cluster}", AccessRule::Cluster(VIEWER), overview::overview),
        get("/clusters/{cluster}/events-stream", AccessRule::Cluster(VIEWER), live::cluster_stream),
        get("/clusters/{cluster}/remove", AccessRule::Cluster(ADMINISTRATOR), clusters::remove_form),
        post("/clusters/{cluster}/remove", AccessRule::Cluster(ADMINISTRATOR), clusters::remove),
        post("/clusters/{cluster}/lock", AccessRule::Cluster(OPERATOR), services::requests::lock),
        get("/clusters/{cluster}/events", AccessRule::Cluster(VIEWER), events::events),
        get("/clusters/{cluster}/events/file", AccessRule::Cluster(VIEWER), events::events_file),
        get("/clusters/{cluster}/logs", AccessRule::Cluster(OPERATOR), logs::logs),
        get("/clusters/{cluster}/support-bundle", AccessRule::Cluster(OPERATOR), logs::bundle_form),
        post("/clusters/{cluster}/support-bundle", AccessRule::Cluster(OPERATOR), logs::bundle),
        get("/clusters/{cluster}/availability", AccessRule::Cluster(VIEWER), availability::availability),
        get("/clusters/{cluster}/availability/file", AccessRule::Cluster(VIEWER), availability::availability_file),
        get("/clusters/{cluster}/diagnosis", AccessRule::Cluster(VIEWER), diagnosis::diagnosis),
        get("/clusters/{cluster}/checks", AccessRule::Cluster(VIEWER), checks::checks),
        post("/clusters/{cluster}/checks", AccessRule::Cluster(OPERATOR), checks::check),
        post("/clusters/{cluster}/check-again", AccessRule::Cluster(OPERATOR), checks::check_again),
        get("/clusters/{cluster}/risks", AccessRule::Cluster(VIEWER), risks::risks),
        post("/clusters/{cluster}/risks", AccessRule::Cluster(ADMINISTRATOR), risks::change),
        get("/clusters/{cluster}/storage", AccessRule::Cluster(VIEWER), storage::storage),
        post("/clusters/{cluster}/storage", AccessRule::Cluster(ADMINISTRATOR), storage::change_storage),
        post("/clusters/{cluster}/planned-work", AccessRule::Cluster(OPERATOR), notifications::planned_work),
        get("/clusters/{cluster}/set-up", AccessRule::Cluster(VIEWER), guide::guide),
        get("/clusters/{cluster}/survival", AccessRule::Cluster(VIEWER), survival::survival),
        get("/clusters/{cluster}/drills", AccessRule::Cluster(VIEWER), drills::list),
        get("/clusters/{cluster}/drills/{task}", AccessRule::Cluster(VIEWER), drills::report),
        post("/clusters/{cluster}/drills/{task}/abort", AccessRule::Cluster(ADMINISTRATOR), drills::abort),
        get("/clusters/{cluster}/start-drill", AccessRule::Cluster(ADMINISTRATOR), drills::confirm),
        post("/clusters/{cluster}/start-drill", AccessRule::Cluster(ADMINISTRATOR), drills::start),
        get("/clusters/{cluster}/what-if", AccessRule::Cluster(VIEWER), predictions::what_if),
        get("/clusters/{cluster}/services/{service}/why", AccessRule::Cluster(VIEWER), predictions::service_why),
        get("/clusters/{cluster}/nodes/{node}/why", AccessRule::Cluster(VIEWER), predictions::node_why),
        get("/clusters/{cluster}/nodes", AccessRule::Cluster(VIEWER), nodes::nodes),
        post("/clusters/{cluster}/nodes-order", AccessRule::Cluster(OPERATOR), nodes::orders::order_nodes),
        post(
            "/clusters/{cluster}/services-request",
            AccessRule::SomeServices(OPERATOR),
            services::requests::request_services,
        ),
        get("/clusters/{cluster}/maintenance", AccessRule::Cluster(ADMINISTRATOR), maintenance::form),
        post("/clusters/{cluster}/maintenance", AccessRule::Cluster(ADMINISTRATOR), maintenance::start),
        get("/clusters/{cluster}/add-node", AccessRule::Cluster(ADMINISTRATOR), nodes::pairing::add_form),
        post("/clusters/{cluster}/add-node", AccessRule::Cluster(ADMINISTRATOR), nodes::pairing::add),
        get("/clusters/{cluster}/nodes/{node}", AccessRule::Cluster(VIEWER), nodes::node),
        post("/clusters/{cluster}/nodes/{node}/properties", AccessRule::Cluster(ADMINISTRATOR), nodes::properties),
        get("/clusters/{cluster}/nodes/{node}/pair", AccessRule::Cluster(ADMINISTRATOR), nodes::pairing::pair_form),
        post("/clusters/{cluster}/nodes/{node}/pair", AccessRule::Cluster(ADMINISTRATOR), nodes::pairing::pair),
        post(
            "/clusters/{cluster}/nodes/{node}/fence-methods",
            AccessRule::Cluster(ADMINISTRATOR),
            fence_methods::edit_methods,
        ),
        get(
            "/clusters/{cluster}/nodes/{node}/fence-instance",
            AccessRule::Cluster(VIEWER),
            fence_methods::fence_instance,
        ),
        post(
            "/clusters/{cluster}/nodes/{node}/fence-instance",
            AccessRule::Cluster(ADMINISTRATOR),
            fence_methods::edit_fence_instance,
        ),
        get("/clusters/{cluster}/nodes/{node}/fence-test", AccessRule::Cluster(VIEWER), fence_tests::fence_test),
        post("/clusters/{cluster}/nodes/{node}/fence-test", AccessRule::Cluster(OPERATOR), fence_tests::run_fence_test),
        get("/clusters/{cluster}/nodes/{node}/delete", AccessRule::Cluster(ADMINISTRATOR), nodes::orders::delete_form),
        post("/clusters/{cluster}/nodes/{node}/delete", AccessRule::Cluster(ADMINISTRATOR), nodes::orders::delete),
        get("/clusters/{cluster}/nodes/{node}/{order}", AccessRule::Cluster(OPERATOR), nodes::orders::order_form),
        post("/clusters/{cluster}/nodes/{node}/{order}", AccessRule::Cluster(OPERATOR), nodes::orders::order),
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
        get("/clusters/{cluster}/tags", ADMIN, cluster_tags::form),
        post("/clusters/{cluster}/tags", ADMIN, cluster_tags::set),
        get("/clusters/{cluster}/destroy", AccessRule::Luci(ADMINISTRATOR), destroy::form),
        post("/clusters/{cluster}/destroy", AccessRule::Luci(ADMINISTRATOR), destroy::destroy),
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
        get("/clusters/{cluster}/fence-devices", AccessRule::Cluster(VIEWER), fence_devices::list),
        get("/clusters/{cluster}/add-fence-device", AccessRule::Cluster(ADMINISTRATOR), fence_devices::create_form),
        post("/clusters/{cluster}/add-fence-device", AccessRule::Cluster(ADMINISTRATOR), fence_devices::create),
        get("/clusters/{cluster}/fence-devices/{name}", AccessRule::Cluster(VIEWER), fence_devices::show_device),
        post("/clusters/{cluster}/fence-devices/{name}", AccessRule::Cluster(ADMINISTRATOR), fence_devices::edit),
        post(
            "/clusters/{cluster}/fence-devices/{name}/delete",
            AccessRule::Cluster(ADMINISTRATOR),
            fence_devices::delete,
        ),
        get(
            "/clusters/{cluster}/fence-devices/{name}/delete",
            AccessRule::Cluster(ADMINISTRATOR),
            deletions::fence_device,
        ),
        get("/clusters/{cluster}/network-work", AccessRule::Cluster(ADMINISTRATOR), network_work::form),
        post("/clusters/{cluster}/network-work", AccessRule::Cluster(ADMINISTRATOR), network_work::set),
        get("/clusters/{cluster}/managers", AccessRule::Cluster(ADMINISTRATOR), managers::list),
        post("/clusters/{cluster}/managers", AccessRule::Cluster(ADMINISTRATOR), managers::revoke),
        get("/clusters/{cluster}/witness", AccessRule::Cluster(ADMINISTRATOR), witness::form),
        post("/clusters/{cluster}/witness", AccessRule::Cluster(ADMINISTRATOR), witness::set),
        get("/clusters/{cluster}/witness/remove", AccessRule::Cluster(ADMINISTRATOR), witness::remove_form),
        post("/clusters/{cluster}/witness/remove", AccessRule::Cluster(ADMINISTRATOR), witness::remove),
        get("/clusters/{cluster}/set-up-fencing", AccessRule::Cluster(ADMINISTRATOR), fence_setup::form),
        post("/clusters/{cluster}/set-up-fencing", AccessRule::Cluster(ADMINISTRATOR), fence_setup::save),
        get("/clusters/{cluster}/fence-test", AccessRule::Cluster(OPERATOR), fence_tests::confirm_all),
        post("/clusters/{cluster}/fence-test", AccessRule::Cluster(OPERATOR), fence_tests::test_all),
        get("/clusters/{cluster}/watchdog", AccessRule::Cluster(VIEWER), watchdog::show),
        post("/clusters/{cluster}/watchdog", AccessRule::Cluster(ADMINISTRATOR), watchdog::save),
        post("/clusters/{cluster}/fence-key", AccessRule::Cluster(ADMINISTRATOR), fence_key::send_fence_key),
        post("/clusters/{cluster}/fence-key/file", AccessRule::Cluster(ADMINISTRATOR), fence_key::download_fence_key),
        post("/clusters/{cluster}/move-secrets", AccessRule::Cluster(ADMINISTRATOR), fence_devices::move_secrets),
        get("/clusters/{cluster}/failover-domains", AccessRule::Cluster(VIEWER), failover_domains::domains),
        get(
            "/clusters/{cluster}/add-failover-domain",
            AccessRule::Cluster(ADMINISTRATOR),
            failover_domains::new_domain_form,
        ),
        post(
            "/clusters/{cluster}/add-failover-domain",
            AccessRule::Cluster(ADMINISTRATOR),
            failover_domains::create_domain,
        ),
        get("/clusters/{cluster}/failover-domains/{name}", AccessRule::Cluster(VIEWER), failover_domains::domain),
        post(
            "/clusters/{cluster}/failover-domains/{name}",
            AccessRule::Cluster(ADMINISTRATOR),
            failover_domains::edit_domain,
        ),
        post(
            "/clusters/{cluster}/failover-domains/{name}/delete",
            AccessRule::Cluster(ADMINISTRATOR),
            failover_domains::delete_domain,
        ),
        get(
            "/clusters/{cluster}/failover-domains/{name}/delete",
            AccessRule::Cluster(ADMINISTRATOR),
            deletions::domain,
        ),
        get("/clusters/{cluster}/placement", AccessRule::Cluster(VIEWER), placement::show),
        post("/clusters/{cluster}/placement/relation", AccessRule::Cluster(ADMINISTRATOR), placement::add_relation),
        post("/clusters/{cluster}/placement/condition", AccessRule::Cluster(ADMINISTRATOR), placement::add_condition),
        post("/clusters/{cluster}/placement/delete", AccessRule::Cluster(ADMINISTRATOR), placement::delete),
        post("/clusters/{cluster}/placement/nodes", AccessRule::Cluster(ADMINISTRATOR), placement::set_nodes),
        get("/clusters/{cluster}/rebalance", AccessRule::Cluster(VIEWER), placement::rebalance_form),
        post("/clusters/{cluster}/rebalance", AccessRule::Cluster(OPERATOR), placement::rebalance),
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
            deletions::resource,
        ),
        get("/clusters/{cluster}/configure", AccessRule::Cluster(VIEWER), versions::configure),
        get("/clusters/{cluster}/configure/quorum", AccessRule::Cluster(VIEWER), settings::quorum),
        post("/clusters/{cluster}/configure/quorum", AccessRule::Cluster(ADMINISTRATOR), settings::set_quorum),
        get("/clusters/{cluster}/configure/network", AccessRule::Cluster(VIEWER), settings::network),
        post("/clusters/{cluster}/configure/network", AccessRule::Cluster(ADMINISTRATOR), settings::set_network),
        get("/clusters/{cluster}/configure/connectivity", AccessRule::Cluster(VIEWER), settings::connectivity_settings),
        post(
            "/clusters/{cluster}/configure/connectivity",
            AccessRule::Cluster(ADMINISTRATOR),
            settings::set_connectivity,
        ),
        get("/clusters/{cluster}/configure/logging", AccessRule::Cluster(VIEWER), settings::log_settings),
        post("/clusters/{cluster}/configure/logging", AccessRule::Cluster(ADMINISTRATOR), settings::set_logging),
        get("/clusters/{cluster}/configure/fence-daemon", AccessRule::Cluster(VIEWER), settings::fence_daemon),
        post(
            "/clusters/{cluster}/configure/fence-daemon",
            AccessRule::Cluster(ADMINISTRATOR),
            settings::set_fence_daemon,
        ),
        get("/clusters/{cluster}/configure/rgmanager", AccessRule::Cluster(VIEWER), settings::rgmanager),
        post("/clusters/{cluster}/configure/rgmanager", AccessRule::Cluster(ADMINISTRATOR), settings::set_rgmanager),
        get("/clusters/{cluster}/configure/versions/{version}", AccessRule::Cluster(VIEWER), versions::version),
        post(
            "/clusters/{cluster}/configure/versions/{version}/bring-back",
            AccessRule::Cluster(ADMINISTRATOR),
            versions::bring_back,
        ),
        get(
            "/clusters/{cluster}/configure/versions/{version}/bring-back",
            AccessRule::Cluster(ADMINISTRATOR),
            versions::confirm_bring_back,
        ),
        get("/clusters/{cluster}/configure/compare", AccessRule::Cluster(VIEWER), versions::compare),
        get("/clusters/{cluster}/draft", AccessRule::Cluster(ADMINISTRATOR), drafts::review),
        post("/clusters/{cluster}/draft/begin", AccessRule::Cluster(ADMINISTRATOR), drafts::begin),
        post("/clusters/{cluster}/draft/undo", AccessRule::Cluster(ADMINISTRATOR), drafts::undo),
        post("/clusters/{cluster}/draft/move", AccessRule::Cluster(ADMINISTRATOR), drafts::move_on),
        post("/clusters/{cluster}/draft/apply", AccessRule::Cluster(ADMINISTRATOR), drafts::apply),
        post("/clusters/{cluster}/draft/discard", AccessRule::Cluster(ADMINISTRATOR), drafts::discard),
        get("/clusters/{cluster}/configure/text", AccessRule::Cluster(ADMINISTRATOR), versions::text_form),
        post("/clusters/{cluster}/configure/text", AccessRule::Cluster(ADMINISTRATOR), versions::text),
    ]
}
