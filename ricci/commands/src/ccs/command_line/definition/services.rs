//! The commands for services, their placement, and Compose applications.

use super::{ACCEPT, ASKED, DOMAIN, NODE, NOTHING, PROBE_PORT, RULE, SERVICE, SPACE, Topic};
use crate::command_line::definition::{Key, Keys, key, long, long_value};

pub(super) const SERVICES: Topic = Topic {
    name: "services",
    title: "Services and their resources",
    about: "A template makes a service of an installed server in one step. The other commands build one from \
            resources. clusvcadm starts, stops and moves it. A PATH has the form type[index]:type; the index counts \
            from 0.",
    options: &[
        long_value("addfromtemplate", "NAME", NOTHING, "prepare the nodes, and add a service from a template")
            .then("OPTIONS")
            .about(
                "Install the server on every node first. The command checks the nodes, stops the server and \
                 disables it at boot, adds the service, and tests it with a client. Without size or device, each \
                 node keeps its own files. The template nfs requires one of them. A database or Samba requires one \
                 of them or local; see also --adddatabase.",
            )
            .keys(Keys::Only(&[ADDFROMTEMPLATE, &[ACCEPT]]))
            .examples(&[
                "web template=nginx address=192.0.2.80/24",
                "proxy template=nginx address=192.0.2.82/24 require_fencing=0",
                "shop template=systemd unit=shop.service port=8080 address=192.0.2.81/24 size=20G",
            ]),
        long("lsservers", "list the servers that run on the nodes and belong to no service")
            .about("It shows their units, ports and data folders. --addfromtemplate protects one."),
        long_value("syncfiles", "SERVICE", SERVICE, "have the settings of a service synchronized to all nodes")
            .then("[OPTIONS]")
            .about(
                "The files are copied from one node to all others without reloading the active server, and each node \
                     keeps a backup of the files that are replaced. From then on, changes on the node that runs \
                     the service are copied to the failover nodes automatically.",
            )
            .keys(Keys::Only(&[SYNCFILES, &[ACCEPT]]))
            .examples(&["web", "web paths=proposed,/etc/letsencrypt from=node1", "web version=3"]),
        long_value("lsfiles", "SERVICE", SERVICE, "list the synchronized files of a service, and their versions")
            .examples(&["web"]),
        long("lsservices", "list resources and services"),
        long("lsserviceopts", "list service types, or the options of a type").then("[TYPE]").examples(&["vm"]),
        long("lsresourceopts", "list resource types, or the options of a type").then("[TYPE]").examples(&["fs"]),
        long_value("addservice", "NAME", NOTHING, "add a service")
            .then("[OPTIONS]")
            .about("It is empty until --addsubservice gives it resources.")
            .keys(Keys::Element("/cluster/rm/service"))
            .examples(&["mail recovery=relocate"]),
        long_value("setservice", "SERVICE", SERVICE, "change options of a service")
            .then("OPTIONS")
            .about("A virtual machine is vm:NAME. An empty value removes an option.")
            .keys(Keys::Element("/cluster/rm/service"))
            .examples(&["web recovery=relocate", "web overlap=move"]),
        long_value("renameservice", "SERVICE", SERVICE, "rename a service without stopping it")
            .then("NEWNAME")
            .about("Services that depend on it follow.")
            .examples(&["web site"]),
        long_value("rmservice", "SERVICE", SERVICE, "remove a service").examples(&["web"]),
        long_value("addsubservice", "SERVICE", SERVICE, "add a resource to a service")
            .then("PATH [OPTIONS]")
            .about(
                "PATH is the type of the resource, after those of its parents. --lsresourceopts lists the types. To \
                 see the options of one, put --help behind it.",
            )
            .keys(Keys::OfType(1))
            .examples(&["web ip address=192.0.2.82/24", "web clientcheck type=http"]),
        long_value("rmsubservice", "SERVICE", SERVICE, "remove a resource from a service")
            .then("PATH")
            .examples(&["web ip"]),
        long_value("addresource", "TYPE", ASKED, "add a shared resource")
            .then("[OPTIONS]")
            .about("Services use it with ref=NAME. To see the options of a type, put --help behind it.")
            .keys(Keys::OfType(0))
            .examples(&["ip address=192.0.2.82/24"]),
        long_value("rmresource", "TYPE", ASKED, "remove a shared resource")
            .then("OPTIONS")
            .examples(&["ip address=192.0.2.90"]),
        long_value("addvm", "NAME", NOTHING, "add a virtual machine")
            .then("[OPTIONS]")
            .about("--lsserviceopts vm lists the options of the machine itself.")
            .keys(Keys::Element("/cluster/rm/vm"))
            .examples(&["guest2 xmlfile=/etc/libvirt/qemu/guest2.xml"]),
        long_value("rmvm", "NAME", NOTHING, "remove a virtual machine").examples(&["guest1"]),
        long_value("addaction", "NAME", NOTHING, "set the interval or timeout of an action")
            .then("ACTION [OPTIONS]")
            .about("NAME is that of a shared resource, a service or a virtual machine.")
            .examples(&["httpd status interval=30"]),
        long_value("rmaction", "NAME", NOTHING, "reset the interval or timeout of an action")
            .then("[ACTION [OPTIONS]]")
            .examples(&["httpd start"]),
    ],
};

pub(super) const APPLICATIONS: Topic = Topic {
    name: "applications",
    title: "Applications of Docker Compose",
    about: "Every node needs Docker and Compose 2. Start the project on one node as usual, then add it.",
    options: &[
        long_value("addapp", "NAME", NOTHING, "make a project of Docker Compose a service")
            .then("OPTIONS")
            .about(
                "A new service needs address or probe_port, and size or data=shared. If the service exists, the \
                 project joins it, and only directory is needed.",
            )
            .keys(Keys::Only(&[ADDAPP, &[ACCEPT]]))
            .examples(&["shop directory=/srv/shop address=192.0.2.81/24 size=20G"]),
        long_value("updateapp", "SERVICE", SERVICE, "give an application new images on all nodes")
            .then("[OPTIONS]")
            .about("It then restarts the application.")
            .keys(Keys::Only(&[UPDATEAPP]))
            .examples(&["shop", "shop images=former"]),
        long_value("movevolumes", "SERVICE", SERVICE, "move the volumes of an application out of its directory")
            .then("[OPTIONS]")
            .about("Deployments can then no longer delete them. The service restarts.")
            .keys(Keys::Only(&[&[STORE]]))
            .examples(&["shop"]),
        long_value("rmapp", "SERVICE", SERVICE, "hand an application back to plain Compose on one node")
            .about("The service is removed. Its projects start on its owner, with all their volumes.")
            .then("[OPTIONS]")
            .keys(Keys::Only(&[&[key("project", "NAME", "Hand back only this one of several projects.")]]))
            .examples(&["shop"]),
    ],
};

pub(super) const PLACEMENT: Topic = Topic {
    name: "placement",
    title: "Failover domains and placement rules",
    about: "clustat --why SERVICE explains a placement. Set domain, after, depend, memory and cpus of a service \
            with --setservice.",
    options: &[
        long("lsfailoverdomain", "list the failover domains"),
        long_value("addfailoverdomain", "NAME", NOTHING, "add a failover domain")
            .then("[restricted] [ordered] [nofailback]")
            .about(
                "restricted keeps its services off other nodes. ordered prefers nodes by their priority. nofailback \
                 leaves a service where it is when a preferred node returns.",
            )
            .examples(&["west ordered nofailback"]),
        long_value("rmfailoverdomain", "DOMAIN", DOMAIN, "remove a failover domain").examples(&["east"]),
        long_value("addfailoverdomainnode", "DOMAIN", DOMAIN, "add a node to a failover domain")
            .then("NODE [PRIORITY]")
            .about("The priority ranges from 1 (most preferred) to 100.")
            .examples(&["east node2 2"]),
        long_value("rmfailoverdomainnode", "DOMAIN", DOMAIN, "remove a node from a failover domain")
            .then("NODE")
            .examples(&["east node1"]),
        long("lsrules", "list the placement rules")
            .about("It also lists the capacity and the attributes of the nodes."),
        long_value("addrule", "KIND", RULE, "add a placement rule")
            .then("SERVICE [OPTIONS]")
            .about(
                "apart and together take several services, of which a later one gives way to an earlier one. Add \
                 the word always to apart if a service should rather stay down than share a node. require and \
                 prefer take one service and these options.",
            )
            .keys(Keys::Open(ADDRULE))
            .examples(&["apart web db", "prefer web attribute=room equals=east"]),
        long_value("rmrule", "KIND", RULE, "remove a placement rule")
            .then("SERVICE [OPTIONS]")
            .about("Give the arguments with which it was added.")
            .examples(&["apart db vm:guest1"]),
        long_value("setnode", "NODE", NODE, "set the memory, processors or votes of a node")
            .then("OPTIONS")
            .about("An empty value removes an option.")
            .keys(Keys::Open(SETNODE))
            .examples(&["node1 memory=64G cpus=16"]),
        long_value("setnodeattr", "NODE", NODE, "set attributes of a node for placement rules")
            .then("OPTIONS")
            .about("An empty value removes an attribute.")
            .examples(&["node1 room=east"]),
    ],
};

const ADDFROMTEMPLATE: &[Key] = &[
    key("template", "apache|nginx|postgresql|mariadb|nfs|samba|redis|systemd|script|vm", "The kind of server.")
        .required(),
    key("address", "ADDRESS/PREFIX", "An unused address for clients, which moves with the service."),
    PROBE_PORT,
    key("size", "SIZE", "Keep the data in a new replicated folder of this size, such as 20G."),
    SPACE,
    key("device", "DEVICE", "Keep the data on this shared disk: a path, LABEL=NAME or UUID=ID."),
    key("mountpoint", "DIR", "Of the folder or disk.").by_default("where the server has its data, or /srv/NAME"),
    key("source", "NODE", "Its data is copied.").by_default("the node on which the server runs"),
    key("local", "DIR,...", "Directories whose data may stay on each node."),
    key("require_fencing", "1|0", "0: fail over without fencing. Only without shared data.").by_default("1"),
    key("overlap", "move|always|no", "Run the servers on two nodes during a move, or always. Only without data.")
        .by_default("for nginx, Apache or HAProxy alone: move, or always without fencing"),
    key("gateway", "ADDRESS|none", "Without fencing: the first connectivity target.")
        .by_default("the gateway of the nodes"),
    key("domain", "DOMAIN", "The failover domain.").by_default("all nodes"),
    key("unit", "UNIT", "Required for systemd. For a server, it selects one of several instances."),
    key("units", "UNIT,...", "Additional units, such as PHP-FPM or a timer. Back ends start before the server."),
    key("files", "PATH,...", "Files to synchronize; proposed selects the server's.").by_default("none"),
    key("files_from", "NODE", "Use its files. Required if the nodes have different settings."),
    key("file", "PATH", "Required for script: the init script."),
    key("port", "PORT", "For systemd and script: the TCP port of the client check.")
        .by_default("a port of the running server"),
    key("page", "PATH|URL", "A page that needs the back end. Its client check only reports."),
    key("target", "NETWORK", "Required for nfs: the host or network that may mount the export."),
    key("options", "OPTION,...", "For nfs: the export options.").by_default("rw,sync"),
    key("xmlfile", "PATH", "For vm: its definition."),
    key("interface", "NAME", "The interface for the address. Required in AWS and Google Cloud."),
    key("cloud", "aws|aws-role|azure|google", "The cloud that must learn where the address is."),
    key("route_table", "ID,...", "For AWS: the route tables."),
];

const SYNCFILES: &[Key] = &[
    key("paths", "PATH,...", "Files and folders. proposed stands for the server's; none ends the copying.")
        .by_default("as declared, or else proposed"),
    key("except", "PATH,...", "Paths or names that stay on each node, or none.").by_default("as declared"),
    key("from", "NODE", "Use its files. Required if the nodes have different settings.").by_default("the owner"),
    key("version", "ID", "Restore this version; see --lsfiles."),
    key("also", "PATH,...", "Synchronize these even though they contain a node name."),
];

const STORE: Key = key("store", "DIR", "With shared data: a folder for the volumes that all nodes mount.")
    .by_default("DIRECTORY.cluster");

const ADDAPP: &[Key] = &[
    key("directory", "DIR", "It has the Compose file, or several running projects, which become one service.")
        .required(),
    key("address", "ADDRESS/PREFIX", "An unused address for clients, which moves with the service."),
    PROBE_PORT,
    key("size", "SIZE", "Of the replicated folder for the directory and the volumes, such as 20G."),
    key("data", "replicated|shared", "Use shared if all nodes mount the directory.").by_default("replicated"),
    key("nodes", "NODE,...", "A replicated folder has two.").by_default("all"),
    key("source", "NODE", "Its data is copied.").by_default("the node on which the project runs"),
    key("port", "PORT", "The TCP port of the client check.").by_default("a published port"),
    key("needed", "NAME,...", "The Compose services that clients need, or none.").by_default("those behind the port"),
    STORE,
    key("local", "PATH,...", "Paths and external volumes whose data may stay on each node."),
    SPACE,
    key("erase", "DISK,...", "Erase these disks although they contain data."),
];

const UPDATEAPP: &[Key] = &[
    key("images", "pull|local|former|same", "Where they come from; same restarts nothing.").by_default("pull"),
    key("project", "NAME", "One of several projects."),
];

const ADDRULE: &[Key] = &[
    key("attribute", "NAME", "An attribute of the nodes; see --setnodeattr."),
    key("equals", "VALUE", "Its value."),
    key("at_least", "NUMBER", "Its lowest value, instead of equals."),
];

const SETNODE: &[Key] = &[
    key("memory", "SIZE", "What its services may use together."),
    key("cpus", "NUMBER", "What its services may use together."),
    key("votes", "NUMBER", "Its votes for the quorum.").by_default("1"),
];
