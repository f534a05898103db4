//! Creates the corosync.conf of this node: the text from `model`, with values that are available only on the node.
//! Used by ricci before a start and by rgmanager for a new version, so that both write the same file. Resolves names,
//! saves their addresses and creates the folders of log files, which can block.

use std::fs::DirBuilder;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use model::conf::cluster::corosync::{RenderOptions, render_corosync_conf, value_fault};
use model::conf::types::{Conf, Node};
use model::conf::{Finding, Severity};
use rustix::fs::{Access, access};

use crate::corosync::addresses::Addresses;
use crate::corosync::query::NodeLinks;

/// Any port works: nothing is sent.
const PORT: u16 = 5405;
/// The section that affects only services.
const SERVICES: &str = "/cluster/rm";
/// The section of the fence devices. A node's own fencing settings are in its `<fence>` and `<unfence>`.
const FENCE_DEVICES: &str = "/cluster/fencedevices";

/// What the file is generated for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// All names are resolved again, because nodes may have got new addresses.
    Start,
    /// Known addresses stay: a running corosync refuses to change them.
    Reload,
}

/// Whether the finding prevents generating corosync.conf. Errors in services and fencing do not affect corosync, but
/// invalid nodes do.
pub fn is_fatal(finding: &Finding) -> bool {
    let path = finding.place.path.as_str();
    let of_fencing = path.starts_with(FENCE_DEVICES) || path.contains("]/fence") || path.contains("]/unfence");
    finding.severity == Severity::Error && !path.starts_with(SERVICES) && !of_fencing
}

/// Generates the whole file. `corosync_dir` is its destination folder. A name without a known address is left to
/// corosync.
pub fn render(conf: &Conf, corosync_dir: &Path, logfile: Option<String>, purpose: Purpose) -> String {
    let hostname = hostname();
    let mut addresses = Addresses::read(corosync_dir);
    let wanted: Vec<&str> =
        names(conf).filter(|name| purpose == Purpose::Start || addresses.of(name).is_none()).collect();
    let only_loopback = addresses.resolve(wanted);
    let own = own_node(conf, &hostname, &addresses);
    if let Some(own) = own {
        replace_loopback(conf, own, only_loopback.contains(&own.name.0), &mut addresses);
    }
    addresses.save();
    let address = |name: &str| addresses.of(name).map_or_else(|| name.to_owned(), |address| address.to_string());
    let is_found_by_hostname = |own: &Node| format!("{hostname}.").starts_with(&format!("{}.", own.name));
    let options = RenderOptions {
        addresses: conf.machines().map(|node| (node.name.clone(), links(node).map(address).collect())).collect(),
        logfile: logfile.unwrap_or(RenderOptions::default().logfile),
        qdevice_certificates: corosync_dir.join("qdevice/net/nssdb").is_dir(),
        local_hostname: own.filter(|own| !is_found_by_hostname(own)).map(|own| (own.name.clone(), hostname.clone())),
    };
    let mut conf = with_usable_logs(conf);
    if let Some(device) = &mut conf.qdevice {
        device.host = address(&device.host);
    }
    render_corosync_conf(&conf, &options)
}

/// Resolves and saves the names that `next` adds to `active`. Returns a name of a node that has no address: corosync
/// would refuse the configuration.
pub fn resolve_new_names(active: &Conf, next: &Conf, corosync_dir: &Path) -> Option<String> {
    let is_new = |name: &&str| names(active).all(|old| old != *name);
    let mut addresses = Addresses::read(corosync_dir);
    addresses.resolve(names(next).filter(is_new));
    addresses.save();
    next.nodes.iter().flat_map(links).filter(is_new).find(|name| addresses.of(name).is_none()).map(str::to_owned)
}

/// Saves the addresses that the running corosync uses for names without a known address. Earlier releases left the
/// names to corosync.
pub fn adopt_addresses(conf: &Conf, running: &[NodeLinks], corosync_dir: &Path) {
    let mut addresses = Addresses::read(corosync_dir);
    for node in conf.machines() {
        let Some(listed) = running.iter().find(|listed| listed.name.as_ref() == Some(&node.name)) else { continue };
        for (number, name) in (0..).zip(links(node)) {
            // corosync has a link to itself only on the first network.
            let mut all =
                running.iter().filter(|other| listed.is_local || other.node == listed.node).flat_map(|it| &it.links);
            let link = all.find(|link| link.number == number);
            let used = link.map(|link| if listed.is_local { &link.from_address } else { &link.to_address });
            if let (None, Some(address)) = (addresses.of(name), used.and_then(|text| text.parse().ok())) {
                addresses.set(name, address);
            }
        }
    }
    addresses.save();
}

/// The host name of this machine.
pub fn hostname() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// The addresses of a node's links, as corosync has got them. Needs no DNS.
pub fn link_addresses(node: &Node, corosync_dir: &Path) -> Vec<IpAddr> {
    let addresses = Addresses::read(corosync_dir);
    links(node).filter_map(|name| addresses.of(name)).collect()
}

/// The names of a node's links, in order.
fn links(node: &Node) -> impl Iterator<Item = &str> {
    std::iter::once(node.name.as_str()).chain(node.altname.as_deref())
}

/// All names that corosync and corosync-qdevice would resolve.
fn names(conf: &Conf) -> impl Iterator<Item = &str> {
    conf.machines().flat_map(links).chain(conf.qdevice.as_ref().map(|device| device.host.as_str()))
}

/// corosync does not start if it cannot open a log file, so such a file is replaced by the default.
fn with_usable_logs(conf: &Conf) -> Conf {
    let mut conf = conf.clone();
    for settings in conf.logging.of_corosync_mut() {
        let Some(file) = settings.logfile.as_deref().filter(|file| value_fault(file).is_none()) else { continue };
        if let Err(error) = prepare_log(Path::new(file)) {
            tracing::warn!("corosync cannot write to {file} ({error}) and uses its default log file instead");
            settings.logfile = None;
        }
    }
    conf
}

/// Creates the folder of a log file and checks that the file can be written.
fn prepare_log(file: &Path) -> io::Result<()> {
    let folder = file.parent().filter(|folder| folder.is_absolute()).ok_or(io::ErrorKind::InvalidFilename)?;
    DirBuilder::new().recursive(true).mode(0o755).create(folder)?;
    match file.metadata() {
        Ok(found) if found.is_dir() => Err(io::ErrorKind::IsADirectory.into()),
        Ok(_) => Ok(access(file, Access::WRITE_OK)?),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(access(folder, Access::WRITE_OK)?),
        Err(error) => Err(error),
    }
}

/// The node that is this machine: by the host name, or else by its address.
pub fn own_node<'a>(conf: &'a Conf, hostname: &str, addresses: &Addresses) -> Option<&'a Node> {
    let is_here = |node: &&Node| addresses.of(node.name.as_str()).is_some_and(|ip| source_towards(ip) == Some(ip));
    let exact = conf.machines().find(|node| node.name.as_str() == hostname);
    exact.or_else(|| conf.machines().find(is_here)).or_else(|| conf.machines().find(|node| is_host(node, hostname)))
}

/// Whether this machine is the voter.
pub fn is_voter(conf: &Conf, corosync_dir: &Path) -> bool {
    conf.voter.is_some() && own_node(conf, &hostname(), &Addresses::read(corosync_dir)) == conf.voter.as_ref()
}

/// Debian's installer maps the node's own name to 127.0.1.1, where no other node can reach it. In that case, the source
/// address towards the other nodes replaces it.
fn replace_loopback(conf: &Conf, own: &Node, is_only_loopback: bool, addresses: &mut Addresses) {
    let others = conf.machines().filter(|node| node.id != own.id);
    if (is_only_loopback || addresses.of(own.name.as_str()).is_some_and(|address| address.is_loopback()))
        && let Some(source) = others.filter_map(|other| addresses.of(other.name.as_str())).find_map(source_towards)
    {
        addresses.set(own.name.as_str(), source);
    }
}

/// Whether a host name, with or without its domain, is that of the node.
pub fn is_host(node: &Node, hostname: &str) -> bool {
    let short = |name: &str| name.split('.').next().unwrap_or_default().to_owned();
    let name = node.name.as_str();
    name == hostname || (name.parse::<IpAddr>().is_err() && short(name) == short(hostname))
}

/// The local address that the kernel would send from. Connecting a UDP socket sends nothing.
fn source_towards(other: IpAddr) -> Option<IpAddr> {
    if other.is_loopback() {
        return None;
    }
    let any: IpAddr = if other.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((other, PORT)).ok()?;
    socket.local_addr().ok().map(|address| address.ip()).filter(|address| !address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str) -> Node {
        let text = format!(
            "<cluster name=\"a\" config_version=\"1\"><clusternodes><clusternode name=\"{name}\" nodeid=\"1\"/></clusternodes></cluster>"
        );
        model::conf::load(&text).conf.unwrap().nodes.remove(0)
    }

    #[test]
    fn a_node_is_recognised_with_and_without_its_domain_and_never_by_part_of_an_address() {
        assert!(is_host(&node("db1"), "db1.example.com") && is_host(&node("db1.example.com"), "db1"));
        assert!(!is_host(&node("db1"), "db10") && !is_host(&node("10.0.0.1"), "10"));
    }

    /// The log files in the generated file, if corosync and its subsystem CPG are configured with these.
    fn log_files(own: &Path, of_subsystem: &Path) -> Vec<String> {
        let text = format!(
            "<cluster name='a' config_version='1'><logging logfile='{}'><logging_daemon name='corosync' subsys='CPG' \
             logfile='{}'/></logging></cluster>",
            own.display(),
            of_subsystem.display()
        );
        let rendered = render(
            &model::conf::load_view(&text).unwrap(),
            Path::new("/"),
            Some("/default".to_owned()),
            Purpose::Start,
        );
        rendered.lines().filter_map(|line| line.trim().strip_prefix("logfile: ")).map(str::to_owned).collect()
    }

    #[test]
    fn folders_of_log_files_are_created() {
        let root = tempfile::tempdir().unwrap();
        let files = ["a/b/own.log", "c/cpg.log"].map(|file| root.path().join(file));
        assert_eq!(log_files(&files[0], &files[1]), files.each_ref().map(|file| file.display().to_string()));
        assert!(root.path().join("a/b").is_dir() && root.path().join("c").is_dir());
    }

    #[test]
    fn a_log_file_that_cannot_be_opened_is_replaced_by_the_default() {
        let root = tempfile::tempdir().unwrap();
        std::fs::write(root.path().join("file"), "").unwrap();
        for file in [root.path().to_owned(), root.path().join("file/own.log"), root.path().join("x".repeat(256))] {
            assert_eq!(log_files(&file, &file), ["/default"], "{}", file.display());
        }
    }

    #[test]
    fn reload_uses_the_addresses_of_the_running_corosync() {
        let folder = tempfile::tempdir().unwrap();
        let text = "<cluster name='a' config_version='1'><clusternodes><clusternode name='a.invalid' nodeid='1'/>\
                    <clusternode name='b.invalid' nodeid='2'/></clusternodes></cluster>";
        let conf = model::conf::load_view(text).unwrap();
        let running = conf.nodes.iter().map(|node| {
            let (from_address, to_address) = ("127.0.0.11".to_owned(), format!("127.0.0.1{}", node.id));
            let link = crate::corosync::query::Link { number: 0, connected: true, from_address, to_address, mtu: 0 };
            let (name, is_local) = (Some(node.name.clone()), node.id.0 == 1);
            NodeLinks { node: node.id, name, is_local, reachable: true, links: vec![link] }
        });
        adopt_addresses(&conf, &running.collect::<Vec<_>>(), folder.path());
        let rendered = render(&conf, folder.path(), None, Purpose::Reload);
        let rings: Vec<&str> = rendered.lines().filter_map(|line| line.trim().strip_prefix("ring0_addr: ")).collect();
        assert_eq!(rings, ["127.0.0.11", "127.0.0.12"]);
        assert_eq!(resolve_new_names(&conf, &conf, folder.path()), None);
    }

    #[test]
    fn local_route_yields_no_source_address() {
        assert_eq!(source_towards(Ipv4Addr::LOCALHOST.into()), None);
    }
}
