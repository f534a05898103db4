//! The guides of the manual, run from their pages by the stories in `tests/guides`.

use anyhow::Result;
use lab::guides::{OnDifference, run};

/// A test has the name of its page, with underscores for hyphens.
macro_rules! guides {
    ($($name:ident,)*) => {$(
        #[test]
        fn $name() -> Result<()> {
            run(&stringify!($name).replace('_', "-"), OnDifference::from_environment())
        }
    )*};
}

guides! {
    add_or_remove_a_node,
    ansible,
    back_up_and_rebuild,
    build_a_service,
    client_checks,
    command_line,
    connectivity,
    console_accounts,
    console_on_nodes,
    console_setup,
    cron_job,
    custom_checks_and_agents,
    faster_failover,
    fencing,
    firewall,
    first_cluster,
    heartbeat,
    https_with_certbot,
    keepalived,
    logs,
    manage_services,
    mariadb,
    monitoring,
    network_maintenance,
    nginx_on_two_machines,
    patch_and_reboot,
    placement,
    postgresql,
    postgresql_backups,
    probe_port,
    promotable_agents,
    protect_a_service,
    readiness,
    recover_a_database,
    redis,
    replace_a_node,
    revoke_access,
    shut_down_and_start,
    small_machines,
    synchronize_files,
    tasks,
    troubleshooting,
    upgrades,
    voter,
    walkthrough,
    watchdog,
    web_application,
    without_fencing,
    witness,
}
