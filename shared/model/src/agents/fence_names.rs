//! Deprecated and current names of fence agent arguments. Agents treat them as aliases, so code that merges or checks
//! arguments must too. Given both names, most agents use the last one, and fence_xvm fails.
//!
//! Covers the renames in the distributions' fence library, and RHEL 6's `option`. An agent's metadata can declare more.

/// Deprecated name, current name.
pub const OLDER_NAMES: [(&str, &str); 14] = [
    ("blade", "plug"),
    ("cmd_prompt", "command_prompt"),
    ("fm", "plug"),
    ("hostname", "ip"),
    ("ipaddr", "ip"),
    ("login", "username"),
    ("module_name", "plug"),
    ("modulename", "plug"),
    ("option", "action"),
    ("passwd", "password"),
    ("passwd_script", "password_script"),
    ("port", "plug"),
    ("secure", "ssh"),
    ("sudo", "use_sudo"),
];

/// Names that only RHEL 6 agents translated. Current agents ignore them, so the argument would be missing.
const FORGOTTEN_NAMES: [&str; 5] = ["blade", "fm", "hostname", "module_name", "modulename"];

/// Current argument names of the fence agents that distributions ship.
const ARGUMENTS: &str = "
    access_key action amttool_path api_path api_token api_type api_url api_version apikey apitimeout apiversion aptpl
    auth auth_plugin auth_url baremetalsolution boot_option boto3_debug cacert channel_address cipher cloud
    command_prompt community compute_domain connect_retries connect_timeout cookie_file corosync_cmap_path crashdump
    credentials_file credentials_file_profile crn crosscableip debug debug_file delay devices disable_http_filter
    disable_ssl disable_timeout domain drac_version earlyexit email endpoint_type errortimeout exec family filter
    force gnutlscli_path graceful hash help hexadecimal_kg hidden_page hmc_version host_os identity_file inet4_only
    inet6_only insecure instance instance_filtering ip ip_family ipmitool_path ipmitool_timeout ipport key key_file
    key_value kubeconfig lanplus limit load_on_activate logfile login_timeout managed metadata_endpoint method
    missing_as_off mpathpersist_path msi multicast_address namespace network_fencing no_shared_storage node_name
    nodename notls openrc openstack_path operation_timeout page password password_script ping_count ping_good_count
    ping_interval ping_maxfail ping_targets ping_timeout plug plug_separator plugzonemap port_as_ip power_timeout
    power_wait powerman_path privlvl project project_domain project_domain_name project_name proxy proxyhost
    proxyport pve_node pve_node_auto quiet ram_role random_sleep_range read_retries read_timeout readonly record_only
    redfish_uri region region_name resourceGroup retrans retries retry_on retrysleep ribcl ribcl_version runonfail
    runonwarn sbd_path secret_key separator serial_device serial_params serial_port serviceaccount session_url
    sg_persist_path sg_turs_path shell_timeout skip_os_shutdown skip_race_check snmp_auth_prot snmp_priv_passwd
    snmp_priv_passwd_script snmp_priv_prot snmp_sec_level snmp_version snmpget_path snmpset_path snmpwalk_path ssh
    ssh_options ssh_path ssl ssl_client_certificate_file ssl_insecure ssl_pin ssl_secure stackdriver_logging
    status_file stonith_status_sleep store_path suborg subscriptionId sudo_path suppress_errors switch systems_uri
    target telnet_path tenantId tenant_name timeout tls1.0 tlscacert tlscert tlskey token token_file type unix_socket
    usage use_cookies use_sudo use_uuid user_domain user_domain_name username uuid vboxmanage_path verbose
    verbose_level version vgs_path vmtype vmware_datacenter vmware_type vsock warntimeout zone
";

/// Whether any agent has this argument, under its current or a deprecated name.
pub fn is_known_argument(argument: &str) -> bool {
    let name = name_of_today(argument);
    arguments().any(|known| known == name)
}

/// For suggestions.
pub fn arguments() -> impl Iterator<Item = &'static str> {
    ARGUMENTS.split_whitespace()
}

/// Translates an argument from cluster.conf for current agents.
pub fn translated(name: &str, value: &str) -> (String, String) {
    let name = if FORGOTTEN_NAMES.contains(&name) { name_of_today(name) } else { name.to_owned() };
    // RHEL 6's fence_ipmilan treated the name without a value as true.
    let value = if name == "lanplus" && value.is_empty() { "1" } else { value };
    (name, value.to_owned())
}

/// Agents that fail if an argument is given under two names.
pub const REFUSE_TWO_NAMES: [&str; 2] = ["fence_virt", "fence_xvm"];

/// The current name of an argument. Agents treat `-` and `_` as equal.
pub fn name_of_today(argument: &str) -> String {
    let name = argument.replace('-', "_");
    OLDER_NAMES.iter().find(|(older, _)| *older == name).map_or(name, |(_, newer)| (*newer).to_owned())
}

/// Whether both mean the same argument.
pub fn is_same_argument(one: &str, other: &str) -> bool {
    name_of_today(one) == name_of_today(other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn legacy_fence_arguments_are_translated() {
        for (given, expected) in [
            (("hostname", "bmc1"), ("ip", "bmc1")),
            (("blade", "3"), ("plug", "3")),
            (("fm", "3"), ("plug", "3")),
            (("modulename", "server-1"), ("plug", "server-1")),
            (("module_name", "server-1"), ("plug", "server-1")),
            (("lanplus", ""), ("lanplus", "1")),
            (("lanplus", "0"), ("lanplus", "0")),
            (("ipaddr", "bmc1"), ("ipaddr", "bmc1")),
        ] {
            assert_eq!(translated(given.0, given.1), (expected.0.to_owned(), expected.1.to_owned()));
        }
    }
}
