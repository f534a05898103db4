//! One row for each resource type.

use super::{Attribute, AttributeMapping, Compose, ResourceKind, Runs, attribute};
use crate::conf::elements::{COUNT, PORT, Values};

const fn same(name: &'static str) -> Attribute {
    attribute(name, AttributeMapping::Parameter(name))
}

const fn to(name: &'static str, parameter: &'static str) -> Attribute {
    attribute(name, AttributeMapping::Parameter(parameter))
}

const fn known(name: &'static str) -> Attribute {
    attribute(name, AttributeMapping::Known)
}

const fn composed(name: &'static str) -> Attribute {
    attribute(name, AttributeMapping::Composed)
}

const fn ignored(name: &'static str, reason: &'static str) -> Attribute {
    attribute(name, AttributeMapping::Ignored(reason))
}

const NAME: Attribute = known("name");
const SERVICE_NAME: Attribute = known("service_name").inherits_from("service", "name");
const NFSLOCK_WHY: &str = "NFS client locks are now moved by the nfsserver resource";
const NFSLOCK: Attribute = ignored("nfslock", NFSLOCK_WHY).yes_or_no().inherits_from("service", "nfslock");
/// Handled by the engine, not the agent.
const SELF_FENCE: Attribute = known("self_fence").yes_or_no().effect("The node reboots if the resource does not stop.");
const WAIT_WHY: &str = "to set how long stopping may take, use <action name=\"stop\" timeout=\"…\"/> instead";
const SHUTDOWN_WAIT: Attribute = ignored("shutdown_wait", WAIT_WHY).holds(COUNT);
const STARTUP_WAIT: Attribute =
    ignored("startup_wait", "to set how long starting may take, use <action name=\"start\" timeout=\"…\"/> instead")
        .holds(COUNT);
const QUICK_STATUS: Attribute =
    ignored("quick_status", "the resource agent always uses a quick status check, so this attribute is not needed")
        .yes_or_no();
const NFSRESTART: Attribute = ignored("nfsrestart", "use an nfsserver resource").yes_or_no();
const USE_FINDMNT: Attribute = known("use_findmnt").yes_or_no();
const MOUNTPOINT: Attribute = to("mountpoint", "directory").required().unique().path().example("/srv/data");
const DEVICE: Attribute = same("device")
    .required()
    .unique()
    .effect("A block device, or LABEL=… or UUID=… of the file system.")
    .example("/dev/vg0/data");
const FSTYPE: Attribute =
    same("fstype").effect("The file system type. Default: detected automatically.").example("ext4");
const MOUNT_OPTIONS: Attribute = same("options").example("noatime");
const FSID: Attribute =
    known("fsid").effect("The ID that identifies the file system to NFS clients. Default: derived from the path.");
const USER: Attribute =
    same("user").required().effect("The user account that owns the Oracle installation.").example("oracle");
const HOME: Attribute = same("home").required().path();
/// The agent kills processes by default; RHEL 6 did not.
const DO_NOT_KILL: &[(&str, &str)] = &[("force_unmount", "false")];
const FORCE_UNMOUNT: Attribute = attribute("force_unmount", AttributeMapping::Truth("force_unmount"))
    .effect("Kill any processes that still use the file system when it has to be unmounted.");

/// The read test and the write test of RHEL 6. The runner performs them.
const READ_AND_WRITE_TESTS: &[(u32, u64)] = &[(10, 30_000), (20, 60_000)];

const fn ocf(agent: &'static str) -> Runs {
    Runs::Ocf { provider: "heartbeat", agent }
}

const BASE: ResourceKind = ResourceKind {
    name: "",
    title: "",
    runs: Runs::Grouping,
    primary: "name",
    primary_instead: None,
    attributes: &[],
    fixed: &[],
    compose: &[],
    max_instances: 0,
    free_attributes: false,
    deep_checks: &[],
    note: None,
};

/// All types, in the order in which a form offers them.
pub const KINDS: &[ResourceKind] = &[
    ResourceKind {
        name: "ip",
        title: "IP address",
        runs: ocf("IPaddr2"),
        primary: "address",
        attributes: &[
            composed("address")
                .required()
                .unique()
                .effect("The floating IP address, optionally with a prefix length, for example 192.0.2.10/24.")
                .example("10.0.0.10/24"),
            known("name"),
            known("family"),
            // Handled by the runner, which turns off the test of newer agents.
            known("monitor_link").yes_or_no().effect("The resource fails if the network link is down."),
            NFSLOCK,
            ignored("sleeptime", "the cluster no longer pauses after it removes the IP address from a node")
                .holds(COUNT),
            ignored("disable_rdisc", "router discovery is now configured in the operating system").yes_or_no(),
            to("prefer_interface", "nic")
                .effect("The network interface for the address. Default: the interface that is in the same subnet.")
                .example("eth0"),
        ],
        compose: &[Compose::AddressAndPrefix],
        max_instances: 1,
        ..BASE
    },
    ResourceKind {
        name: "fs",
        title: "File system",
        runs: ocf("Filesystem"),
        attributes: &[
            NAME.required(),
            MOUNTPOINT,
            DEVICE,
            FSTYPE,
            MOUNT_OPTIONS,
            FORCE_UNMOUNT,
            QUICK_STATUS,
            SELF_FENCE,
            ignored("nfslock", NFSLOCK_WHY).inherits("nfslock"),
            NFSRESTART,
            FSID,
            composed("force_fsck").yes_or_no().effect("Check the file system before each mount."),
            USE_FINDMNT,
        ],
        fixed: DO_NOT_KILL,
        compose: &[Compose::FsckIfForced],
        deep_checks: READ_AND_WRITE_TESTS,
        max_instances: 1,
        ..BASE
    },
    ResourceKind {
        name: "script",
        title: "Script",
        runs: Runs::LsbByFile,
        attributes: &[
            NAME.required(),
            composed("file")
                .required()
                .unique()
                .path()
                .effect("An init script that supports start, stop and status.")
                .example("/etc/init.d/web"),
            SERVICE_NAME,
        ],
        ..BASE
    },
    ResourceKind {
        name: "systemd",
        title: "Systemd unit",
        runs: Runs::SystemdByUnit,
        primary_instead: Some("unit"),
        attributes: &[
            NAME,
            composed("unit").required().unique().example("nginx.service"),
            attribute("wait_until_listening", AttributeMapping::Truth("wait_until_listening"))
                .effect(
                    "The start lasts until the unit listens on a TCP port or a Unix socket, so that the next \
                     resource can connect to it.",
                )
                .reloads(),
        ],
        ..BASE
    },
    ResourceKind {
        name: "ocf",
        title: "OCF agent",
        runs: Runs::OcfByAttributes,
        attributes: &[
            NAME.required(),
            composed("type").required().example("Dummy"),
            composed("provider")
                .effect(
                    "The provider of the agent, which is its directory in /usr/lib/ocf/resource.d. Default: heartbeat.",
                )
                .example("heartbeat"),
        ],
        free_attributes: true,
        ..BASE
    },
    ResourceKind {
        name: "replicated",
        title: "Promotable OCF agent",
        runs: Runs::OcfByName,
        attributes: &[
            NAME.required(),
            composed("agent")
                .required()
                .effect(
                    "The resource agent. It runs on every node of the failover domain, and is promoted to primary \
                     on the node that runs the service.",
                )
                .example("ocf:heartbeat:pgsql"),
            composed("primaries").holds(Values::Words(&["1", "all"])).effect(
                "How many instances are promoted to primary. If you choose all, the service must be set to run on \
                 every node. Default: 1.",
            ),
        ],
        free_attributes: true,
        max_instances: 1,
        ..BASE
    },
    ResourceKind {
        name: "lvs",
        title: "Load balancer (LVS)",
        runs: Runs::Ocf { provider: "ricci", agent: "lvs" },
        // ldirectord reloads a changed file automatically.
        attributes: &[
            NAME.required(),
            same("config").required().reloads().holds(Values::Lines).effect(
                "The contents of ldirectord.cf, which defines the virtual services and their real servers. Changes \
                 take effect without a restart.",
            ),
            same("page")
                .reloads()
                .holds(Values::Lines)
                .effect(
                    "Text or HTML that clients get when no real server responds. Requires fallback=127.0.0.1:80 in \
                        ldirectord.cf.",
                )
                .example("This site is temporarily unavailable. Please try again in a few minutes."),
        ],
        max_instances: 1,
        ..BASE
    },
    ResourceKind {
        name: "apache",
        title: "Apache",
        runs: ocf("apache"),
        attributes: &[
            NAME.required(),
            same("httpd").path().example("/usr/sbin/apache2"),
            composed("server_root").path().example("/etc/apache2"),
            composed("config_file")
                .effect("The configuration file, as a full path or relative to server_root.")
                .example("apache2.conf"),
            to("httpd_options", "options"),
            SHUTDOWN_WAIT,
            SERVICE_NAME,
        ],
        compose: &[Compose::ConfigBelowServerRoot],
        ..BASE
    },
    ResourceKind {
        name: "bind-mount",
        title: "Bind mount",
        runs: ocf("Filesystem"),
        attributes: &[
            NAME.required(),
            MOUNTPOINT,
            to("source", "device").required().path().effect("The directory to bind-mount.").example("/srv/data"),
            FORCE_UNMOUNT,
        ],
        fixed: &[("force_unmount", "false"), ("fstype", "none"), ("options", "bind")],
        ..BASE
    },
    ResourceKind {
        name: "clusterfs",
        title: "GFS2",
        // Starts the lock managers first.
        runs: Runs::Ocf { provider: "ricci", agent: "Filesystem" },
        attributes: &[
            NAME.required(),
            MOUNTPOINT,
            DEVICE,
            FSTYPE.example("gfs2"),
            MOUNT_OPTIONS,
            FORCE_UNMOUNT,
            SELF_FENCE,
            FSID,
            NFSLOCK,
            NFSRESTART,
            USE_FINDMNT,
        ],
        fixed: DO_NOT_KILL,
        deep_checks: READ_AND_WRITE_TESTS,
        note: Some("GFS2 needs the package dlm-controld on every node, and lvm2-lockd for a shared volume group"),
        ..BASE
    },
    ResourceKind {
        name: "netfs",
        title: "NFS/CIFS mount",
        runs: ocf("Filesystem"),
        attributes: &[
            NAME.required(),
            MOUNTPOINT,
            composed("host").required().example("nas.example.com"),
            composed("export")
                .required()
                .effect("The path that the NFS server exports, or the name of the CIFS share.")
                .example("/export/data"),
            composed("fstype").effect("The file system type: nfs, nfs4 or cifs. Default: nfs.").example("nfs4"),
            MOUNT_OPTIONS,
            ignored("no_unmount", "services always unmount the file systems that they mounted").yes_or_no(),
            FORCE_UNMOUNT,
            SELF_FENCE,
            USE_FINDMNT,
        ],
        fixed: DO_NOT_KILL,
        compose: &[Compose::RemoteExport],
        deep_checks: READ_AND_WRITE_TESTS,
        ..BASE
    },
    ResourceKind {
        name: "lvm",
        title: "HA LVM",
        runs: ocf("LVM-activate"),
        attributes: &[
            NAME.required(),
            to("vg_name", "vgname").required().example("vg0"),
            to("lv_name", "lvname").effect("The logical volume to activate. Default: the whole volume group."),
            same("vg_access_mode")
                .holds(Values::Words(&["tagging", "system_id", "lvmlockd", "clvmd"]))
                .effect("How LVM prevents two nodes from using the volume group. Default: tagging."),
            same("tag").effect(
                "The LVM tag that marks the volume group as active on a node. It is used only with \
                 vg_access_mode=\"tagging\". Default: pacemaker.",
            ),
            SELF_FENCE,
            NFSLOCK,
        ],
        fixed: &[("vg_access_mode", "tagging"), ("activation_mode", "exclusive")],
        note: Some(
            "by default, the cluster uses LVM tags to activate the volumes on only one node; set volume_list in \
             lvm.conf on every node, or use vg_access_mode=\"system_id\" instead",
        ),
        max_instances: 1,
        ..BASE
    },
    ResourceKind {
        name: "mysql",
        title: "MySQL",
        runs: ocf("mysql"),
        attributes: &[
            NAME.required(),
            to("config_file", "config").path().example("/etc/mysql/my.cnf"),
            attribute(
                "listen_address",
                AttributeMapping::OptionOf { parameter: "additional_parameters", prefix: "--bind-address=" },
            ),
            attribute("mysqld_options", AttributeMapping::OptionOf { parameter: "additional_parameters", prefix: "" }),
            // The paths that the current server uses; the agent's defaults are for another distribution.
            same("binary").path(),
            same("datadir").path().example("/var/lib/mysql"),
            same("user"),
            same("group"),
            same("pid").path(),
            same("socket").path(),
            same("log").path(),
            STARTUP_WAIT,
            SHUTDOWN_WAIT,
            SERVICE_NAME,
        ],
        ..BASE
    },
    ResourceKind {
        name: "postgres-8",
        title: "PostgreSQL 8",
        runs: ocf("pgsql"),
        attributes: &[
            NAME.required(),
            to("config_file", "config").path(),
            to("postmaster_user", "pgdba"),
            composed("postmaster_options")
                .effect("Command-line options for the PostgreSQL server. Use -D to set the data directory."),
            same("pgctl").path(),
            same("psql").path(),
            same("pgport").holds(PORT),
            same("socketdir").path(),
            same("logfile").path(),
            STARTUP_WAIT,
            SHUTDOWN_WAIT,
            SERVICE_NAME,
        ],
        compose: &[Compose::PostgresOptions],
        ..BASE
    },
    ResourceKind {
        name: "named",
        title: "BIND (named)",
        runs: ocf("named"),
        attributes: &[
            NAME.required(),
            to("config_file", "named_config").path(),
            ignored("named_sdb", "configure the DNS zones in named's own configuration file instead"),
            ignored("named_working_dir", "set the working directory in named's own configuration file instead"),
            same("named_options"),
            ignored("update_source", "set the source address in named's own configuration file instead"),
            SHUTDOWN_WAIT,
            SERVICE_NAME,
        ],
        ..BASE
    },
    ResourceKind {
        name: "openldap",
        title: "OpenLDAP",
        runs: ocf("slapd"),
        attributes: &[
            NAME.required(),
            to("config_file", "config").path(),
            to("url_list", "services").effect("The URLs on which the LDAP server listens. Default: ldap:///."),
            to("slapd_options", "parameters"),
            SHUTDOWN_WAIT,
            SERVICE_NAME,
        ],
        ..BASE
    },
    ResourceKind {
        name: "samba",
        title: "Samba server",
        runs: Runs::Systemd { unit: "smb.service" },
        attributes: &[
            NAME.required(),
            ignored("config_file", "smb.service always uses /etc/samba/smb.conf"),
            ignored("smbd_options", "set options in the unit smb.service"),
            ignored("nmbd_options", "set options in the unit nmb.service"),
            SHUTDOWN_WAIT,
            SERVICE_NAME,
        ],
        note: Some(
            "this resource starts only smb.service; to start nmb, or a Samba unit with another name, use a <systemd \
             unit=\"…\"> resource for each unit",
        ),
        ..BASE
    },
    ResourceKind {
        name: "smb",
        title: "Samba (generated configuration)",
        runs: Runs::Systemd { unit: "smb.service" },
        attributes: &[NAME.required(), ignored("workgroup", "set the workgroup in smb.conf"), SERVICE_NAME],
        note: Some("smb.conf is no longer generated automatically; create it yourself"),
        ..BASE
    },
    ResourceKind {
        name: "tomcat-6",
        title: "Tomcat 6",
        runs: ocf("tomcat"),
        attributes: &[
            NAME.required(),
            ignored("config_file", "use the attributes catalina_home and java_home instead"),
            same("catalina_home").path(),
            same("java_home").path(),
            same("tomcat_user"),
            SHUTDOWN_WAIT,
            SERVICE_NAME,
        ],
        fixed: &[("catalina_home", "/usr/share/tomcat"), ("java_home", "/usr/lib/jvm/default-java")],
        compose: &[Compose::NameAs("tomcat_name")],
        note: Some(
            "set catalina_home and java_home if they differ from /usr/share/tomcat and /usr/lib/jvm/default-java",
        ),
        ..BASE
    },
    ResourceKind {
        name: "tomcat-5",
        title: "Tomcat 5",
        runs: ocf("tomcat"),
        attributes: &[
            NAME.required(),
            ignored("config_file", "use the attributes catalina_home and java_home instead"),
            same("tomcat_user"),
            to("catalina_options", "catalina_opts"),
            same("catalina_base").path(),
            same("catalina_home").path(),
            same("java_home").path(),
            SHUTDOWN_WAIT,
            SERVICE_NAME,
        ],
        fixed: &[("catalina_home", "/usr/share/tomcat5"), ("java_home", "/usr/lib/jvm/default-java")],
        compose: &[Compose::NameAs("tomcat_name")],
        note: Some(
            "set catalina_home and java_home if they differ from /usr/share/tomcat5 and /usr/lib/jvm/default-java",
        ),
        ..BASE
    },
    ResourceKind {
        name: "nfsserver",
        title: "NFS server",
        runs: Runs::Ocf { provider: "ricci", agent: "nfsserver" },
        attributes: &[
            NAME.required(),
            composed("path")
                .inherits("mountpoint")
                .path()
                .effect("The file system on which the NFS server stores its state."),
            composed("nfspath")
                .effect("The directory for the NFS server's state, relative to the attribute path.")
                .example(".clumanager/nfs"),
            ignored("statdport", "set the statd port in /etc/nfs.conf"),
            ignored("krbhost", "set the Kerberos hostname in /etc/nfs.conf"),
        ],
        compose: &[Compose::SharedNfsState],
        ..BASE
    },
    ResourceKind {
        name: "nfsexport",
        title: "NFS v3 export",
        runs: Runs::Grouping,
        attributes: &[
            NAME.required(),
            known("device").inherits("device"),
            known("path").inherits("mountpoint").path(),
            known("fsid").inherits("fsid"),
        ],
        ..BASE
    },
    ResourceKind {
        name: "nfsclient",
        title: "NFS client",
        runs: ocf("exportfs"),
        attributes: &[
            NAME.required(),
            to("target", "clientspec")
                .required()
                .effect("The clients that may mount the export: a host name, a network, a wildcard or a netgroup.")
                .example("10.0.0.0/24"),
            to("path", "directory").required().inherits("path").path(),
            known("svcname").inherits_from("service", "name"),
            composed("fsid")
                .inherits("fsid")
                .effect("The ID that identifies the file system to NFS clients. Default: derived from the path."),
            same("options").effect("The NFS export options, as in /etc/exports.").example("rw,sync"),
            ignored("allow_recover", "use __independent_subtree to control recovery"),
            SERVICE_NAME,
            known("use_cache").inherits_from("service", "nfs_client_cache"),
        ],
        compose: &[Compose::ExportId],
        ..BASE
    },
    ResourceKind {
        name: "oracledb",
        title: "Oracle 10g/11g",
        runs: ocf("oracle"),
        attributes: &[
            NAME.required(),
            ignored("listener_name", "add a separate oralistener resource"),
            USER,
            HOME,
            ignored("type", "this resource always starts only the Oracle database"),
            ignored("vhost", "the Oracle listener is configured as a separate resource"),
            ignored("tns_admin", "the Oracle listener is configured as a separate resource"),
        ],
        compose: &[Compose::NameAs("sid")],
        note: Some(
            "this resource starts only the Oracle database; to start the listener too, add an <oralistener> resource",
        ),
        ..BASE
    },
    ResourceKind {
        name: "orainstance",
        title: "Oracle instance",
        runs: ocf("oracle"),
        attributes: &[
            NAME.required(),
            USER,
            HOME,
            ignored("listeners", "add a separate oralistener resource"),
            ignored("lockfile", "no longer needed"),
            ignored("tns_admin", "the Oracle listener is configured as a separate resource"),
        ],
        compose: &[Compose::NameAs("sid")],
        ..BASE
    },
    ResourceKind {
        name: "oralistener",
        title: "Oracle listener",
        runs: ocf("oralsnr"),
        attributes: &[
            NAME.required(),
            USER,
            HOME,
            same("tns_admin").unique().path().effect("The directory of listener.ora."),
            same("sid"),
        ],
        compose: &[Compose::NameAs("listener")],
        note: Some("set sid to the SID of the listener's database"),
        ..BASE
    },
    ResourceKind {
        name: "oradg",
        title: "Oracle Data Guard",
        runs: Runs::Not {
            reason: "Data Guard manages failover with its own broker; use orainstance for a single database",
        },
        attributes: &[NAME.required()],
        free_attributes: true,
        ..BASE
    },
    ResourceKind {
        name: "SAPDatabase",
        title: "SAP database",
        runs: ocf("SAPDatabase"),
        primary: "SID",
        attributes: &[
            same("SID").required(),
            same("DIR_EXECUTABLE").path(),
            same("DBTYPE").required().holds(Values::Words(&["ORA", "ADA", "DB6", "SYB", "HDB"])),
            same("NETSERVICENAME"),
            same("DBJ2EE_ONLY").yes_or_no(),
            same("JAVA_HOME").path(),
            same("STRICT_MONITORING").yes_or_no(),
            same("AUTOMATIC_RECOVER").yes_or_no(),
            same("DIR_BOOTSTRAP").path(),
            same("DIR_SECSTORE").path(),
            same("DB_JARS"),
            same("PRE_START_USEREXIT"),
            same("POST_START_USEREXIT"),
            same("PRE_STOP_USEREXIT"),
            same("POST_STOP_USEREXIT"),
        ],
        ..BASE
    },
    ResourceKind {
        name: "SAPInstance",
        title: "SAP instance",
        runs: ocf("SAPInstance"),
        primary: "InstanceName",
        attributes: &[
            same("InstanceName").required().example("PRD_ASCS00_sapprd"),
            same("DIR_EXECUTABLE").path(),
            same("DIR_PROFILE").path(),
            same("START_PROFILE"),
            same("START_WAITTIME").holds(COUNT),
            same("AUTOMATIC_RECOVER").yes_or_no(),
            same("PRE_START_USEREXIT"),
            same("POST_START_USEREXIT"),
            same("PRE_STOP_USEREXIT"),
            same("POST_STOP_USEREXIT"),
        ],
        ..BASE
    },
    ResourceKind {
        name: "ASEHAagent",
        title: "Sybase ASE",
        runs: ocf("sybaseASE"),
        attributes: &[
            NAME.required(),
            same("sybase_home").required(),
            same("sybase_ase"),
            same("sybase_ocs"),
            same("server_name").required(),
            ignored("login_file", "set db_user and db_passwd"),
            same("db_user"),
            same("db_passwd"),
            same("interfaces_file"),
            same("sybase_user"),
            ignored("shutdown_timeout", WAIT_WHY),
            ignored(
                "start_timeout",
                "to set how long starting may take, use <action name=\"start\" timeout=\"…\"/> instead",
            ),
            ignored(
                "deep_probe_timeout",
                "to set how long a status check may take, use <action name=\"status\" timeout=\"…\"/> instead",
            ),
        ],
        note: Some("the agent requires db_user and db_passwd"),
        ..BASE
    },
    ResourceKind {
        name: "db2",
        title: "DB2",
        runs: ocf("db2"),
        primary: "instance",
        attributes: &[
            same("instance").required().unique(),
            known("name"),
            same("dblist"),
            same("dbpartitionnum").holds(COUNT),
        ],
        ..BASE
    },
    ResourceKind {
        name: "probe",
        title: "Probe port",
        runs: Runs::Ocf { provider: "ricci", agent: "probe" },
        primary: "port",
        attributes: &[same("port")
            .required()
            .holds(PORT)
            .effect(
                "A TCP port for load balancer health checks. It returns HTTP 200 only on the node that runs the \
                 service.",
            )
            .example("8008")],
        max_instances: 1,
        ..BASE
    },
    ResourceKind {
        name: "drbd",
        title: "DRBD",
        runs: Runs::Ocf { provider: "ricci", agent: "drbd" },
        attributes: &[NAME.required(), same("resource").required().unique()],
        max_instances: 1,
        note: Some("DRBD needs the package drbd-utils, and settings for fencing; see Storage in the manual"),
        ..BASE
    },
    ResourceKind {
        name: "compose",
        title: "Compose application",
        runs: Runs::Ocf { provider: "ricci", agent: "compose" },
        attributes: &[
            NAME.required(),
            same("directory")
                .required()
                .unique()
                .path()
                .effect("The folder with the Compose file.")
                .example("/srv/shop"),
            same("project").effect("The name of the Compose project. Default: the name of its folder."),
            same("store").effect(
                "The folder that holds the Compose project's volumes, as set by ccs --movevolumes. If this \
                     attribute is not set, the volumes stay in the project directory; enter none to keep them \
                     there without the cluster reporting a problem.",
            ),
            same("files").effect(
                "The Compose files, separated by commas. Default: the files that Compose finds in the project folder.",
            ),
            same("env_files").effect("Files with environment variables, separated by commas. Default: .env."),
            same("profiles").effect("The Compose profiles to enable, separated by commas."),
            same("skip").effect("Services of the Compose file that are never started, separated by commas."),
            same("jobs")
                .effect("Compose services that run only after an update of the application, separated by commas."),
            same("needed")
                .reloads()
                .effect(
                    "The Compose services that clients depend on, or none. Default: the services that publish a \
                     port, and their dependencies.",
                )
                .example("web,db"),
            same("start_wait")
                .holds(Values::Duration)
                .reloads()
                .effect("How long a new container may take to become healthy. Default: 1h."),
            known("local").reloads().effect(
                "The paths, volumes and addresses that the Compose project uses but that stay on each node \
                     when the service moves. If the project starts to use another such path, volume or address, \
                     the cluster reports a problem until you list it here.",
            ),
            same("images")
                .reloads()
                .effect(
                    "The container images that must be present on every node. This list is set when you update \
                     the application.",
                )
                .example("web=3f2a1b9c0d1e"),
            known("former_images").reloads().effect("The container images that were in use before the last update."),
            same("updates").holds(COUNT).effect(
                "The number of times that the application has been updated. Changing it restarts the containers.",
            ),
            same("max_repairs").holds(COUNT).reloads().effect(
                "How many times a container may be restarted within ten minutes before the service is \
                     considered failed. Default: 5.",
            ),
        ],
        compose: &[Compose::CheckedApplication],
        max_instances: 1,
        ..BASE
    },
    ResourceKind {
        name: "vm",
        title: "Virtual machine",
        runs: ocf("VirtualDomain"),
        attributes: &[
            NAME.required(),
            known("domain"),
            known("autostart"),
            known("exclusive"),
            known("recovery"),
            known("depend"),
            known("depend_mode"),
            known("needs"),
            known("after"),
            known("memory"),
            known("cpus"),
            known("tags"),
            known("max_restarts"),
            known("restart_expire_time"),
            known("priority"),
            ignored("migration_mapping", "set migration_network_suffix or migrateuri"),
            same("migration_network_suffix").reloads(),
            same("migrateuri").reloads(),
            same("migration_transport").reloads(),
            known("use_virsh").yes_or_no(),
            composed("xmlfile")
                .path()
                .effect(
                    "The virtual machine's XML file, which must be the same on every node. Default: the \
                     definition stored in libvirt.",
                )
                .example("/etc/libvirt/qemu/guest.xml"),
            composed("migrate").reloads().holds(Values::Words(&["live", "pause"])),
            same("migrate_options").reloads(),
            ignored("tunnelled", "use migrate_options=\"--tunnelled\"").yes_or_no(),
            composed("path")
                .effect("Directories to search for the virtual machine's XML definition, separated by colons."),
            same("snapshot").path().effect(
                "The directory in which the virtual machine's state is saved when it stops. The next start resumes \
                 from that state.",
            ),
            to("status_program", "monitor_scripts").reloads(),
            composed("hypervisor").holds(Values::Words(&["auto", "qemu", "kvm", "xen"])),
            composed("hypervisor_uri"),
            ignored("migration_uri", "use migrateuri instead"),
            ignored("no_kill", "a virtual machine that does not shut down in time is forced off").yes_or_no(),
        ],
        compose: &[Compose::DomainFile, Compose::PausedMigration],
        ..BASE
    },
];
