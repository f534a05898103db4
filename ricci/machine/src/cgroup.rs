//! The cgroups of resources: one per service, which contains one per resource for the processes of its start, and one
//! for all other agent runs.
//!
//! Used by `agents` to start a run, and by `kernel_events` to detect the end of a process. Without a writable cgroup
//! v2, all runs use the cgroup of the daemon, and the log reports this.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use model::ids::{ResourceName, ServiceName};

/// The cgroup for runs that leave no processes: checks and stops. It is separate, so that the cgroup of a resource is
/// empty exactly when the resource has no processes.
const RUNS: &str = "runs";

/// The parent of all service cgroups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cgroups {
    /// Where the hierarchy is mounted.
    mount: PathBuf,
    root: PathBuf,
}

impl Cgroups {
    /// Uses `root` if cgroups can be created there.
    pub fn open(root: PathBuf) -> io::Result<Self> {
        std::fs::create_dir_all(&root)?;
        // Not a cgroup file system: a directory can be made there, but it stays empty.
        if !root.join("cgroup.procs").exists() {
            std::fs::remove_dir(&root)?;
            return Err(io::Error::new(io::ErrorKind::Unsupported, format!("{} is not in cgroup v2", root.display())));
        }
        let mount = std::fs::read_to_string("/proc/self/mountinfo")?;
        Ok(Self { mount: mount_point(&mount).unwrap_or_default(), root })
    }

    /// The default location of service cgroups: below the daemon's own cgroup, which its unit delegates. The unit kills
    /// only the daemon (`KillMode=process`), so that a restart leaves the services running.
    pub fn default_root() -> Option<PathBuf> {
        let mount = mount_point(&std::fs::read_to_string("/proc/self/mountinfo").ok()?)?;
        let own = own_path(&std::fs::read_to_string("/proc/self/cgroup").ok()?)?;
        Some(mount.join(own).join("cluster-services"))
    }

    /// The cgroup of one run, created if missing. `stays`: the run starts processes that must keep running.
    pub fn of_run(&self, service: &ServiceName, resource: &ResourceName, stays: bool) -> io::Result<PathBuf> {
        let path =
            if stays { self.of_resource(service, resource) } else { self.of_service(service).join(file_name(RUNS)) };
        std::fs::create_dir_all(&path)?;
        Ok(path)
    }

    /// The cgroup for the processes of a resource.
    pub fn of_resource(&self, service: &ServiceName, resource: &ResourceName) -> PathBuf {
        self.of_service(service).join(file_name(resource.as_str()))
    }

    /// The running processes of a resource, with their names.
    pub fn living(&self, service: &ServiceName, resource: &ResourceName) -> BTreeMap<u32, String> {
        let path = self.of_resource(service, resource).join("cgroup.procs");
        let numbers = std::fs::read_to_string(path).unwrap_or_default();
        let named = numbers.lines().filter_map(|line| {
            let name = std::fs::read_to_string(format!("/proc/{line}/comm")).ok()?;
            Some((line.parse().ok()?, name.trim_end().to_owned()))
        });
        named.collect()
    }

    /// Whether an agent of this service has started the process.
    pub fn has_process(&self, service: &ServiceName, pid: u32) -> bool {
        let own = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
        let path = own.lines().find_map(|line| line.strip_prefix("0::/"));
        path.is_some_and(|path| self.mount.join(path).starts_with(self.of_service(service)))
    }

    fn of_service(&self, service: &ServiceName) -> PathBuf {
        self.root.join(file_name(service.as_str()))
    }

    /// Removes the empty cgroups of services that are no longer configured.
    pub fn tidy<'a>(&self, configured: impl Iterator<Item = &'a ServiceName>) {
        let known: std::collections::BTreeSet<OsString> =
            configured.map(|service| file_name(service.as_str()).into()).collect();
        for service in
            subdirectories(&self.root).filter(|path| path.file_name().is_some_and(|name| !known.contains(name)))
        {
            for resource in subdirectories(&service) {
                // Fails, as intended, while the cgroup contains processes.
                let _ = std::fs::remove_dir(resource);
            }
            let _ = std::fs::remove_dir(service);
        }
    }
}

/// The folder of the cgroup that systemd reports for a unit. `None` for an empty name, which would be the whole node.
pub fn of_systemd(cgroup: &str) -> Option<PathBuf> {
    static HIERARCHY: LazyLock<&Path> = LazyLock::new(|| {
        // Unless there is only cgroup v2, systemd has a hierarchy of its own.
        let own = ["/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd"].map(Path::new);
        own.into_iter().find(|path| path.join("init.scope").is_dir()).unwrap_or(Path::new("/sys/fs/cgroup"))
    });
    (!cgroup.is_empty()).then(|| HIERARCHY.join(cgroup))
}

/// The processes in a cgroup and below it.
pub fn processes(cgroup: &Path) -> Vec<u32> {
    let own = own_processes(cgroup);
    own.into_iter().chain(subdirectories(cgroup).flat_map(|below| processes(&below))).collect()
}

/// The processes in a cgroup, without those below it.
pub fn own_processes(cgroup: &Path) -> Vec<u32> {
    let numbers = std::fs::read_to_string(cgroup.join("cgroup.procs")).unwrap_or_default();
    numbers.lines().flat_map(str::parse).collect()
}

/// Whether a process belongs to a unit of systemd.
pub fn unit_has_process(unit: &str, pid: u32) -> bool {
    let groups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
    groups.split(['/', '\n']).any(|group| group == unit)
}

fn subdirectories(path: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).map(|entry| entry.path())
}

/// Converts a name from cluster.conf to a directory name. A slash must not escape the cgroup, and the name must not
/// collide with kernel files (`cgroup.procs`).
pub fn file_name(text: &str) -> String {
    let safe = text.replace('%', "%25").replace('/', "%2f");
    if safe.contains(':') { safe } else { format!(":{safe}") }
}

fn mount_point(mountinfo: &str) -> Option<PathBuf> {
    mountinfo.lines().find_map(|line| {
        let (left, right) = line.split_once(" - ")?;
        (right.split(' ').next()? == "cgroup2").then(|| left.split(' ').nth(4).map(PathBuf::from))?
    })
}

/// The relative cgroup v2 path of this process. `None` if it is outside the visible hierarchy.
fn own_path(cgroup: &str) -> Option<PathBuf> {
    let path = cgroup.lines().find_map(|line| line.strip_prefix("0::/"))?;
    // systemd runs `ExecStopPost=` in this subgroup.
    let path = path.strip_suffix("/.control").unwrap_or(path);
    (!path.split('/').any(|part| part == "..")).then(|| PathBuf::from(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cgroup2_mount_is_found_among_the_others() {
        let mountinfo = "25 1 0:23 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n\
                         26 1 0:24 / /sys/fs/cgroup/unified rw,nosuid shared:5 - cgroup2 cgroup2 rw\n";
        assert_eq!(mount_point(mountinfo), Some("/sys/fs/cgroup/unified".into()));
        assert_eq!(mount_point("25 1 0:23 / /proc rw - proc proc rw"), None);
    }

    #[test]
    fn services_go_below_the_daemons_own_cgroup() {
        assert_eq!(
            own_path("1:cpu:/x\n0::/system.slice/rgmanager.service\n"),
            Some("system.slice/rgmanager.service".into())
        );
        assert_eq!(own_path("0::/a.service/.control"), Some("a.service".into()));
        assert_eq!(own_path("0::/"), Some("".into()));
        assert_eq!(own_path("0::/../other"), None);
        assert_eq!(own_path("1:cpu:/x"), None);
    }

    #[test]
    fn a_name_with_a_slash_stays_inside_its_cgroup() {
        assert_eq!(file_name("ip:10.0.0.1/24"), "ip:10.0.0.1%2f24");
        assert_eq!(file_name("cgroup.procs"), ":cgroup.procs");
        assert_eq!(file_name(".."), ":..");
    }
}
