//! The handle of a lab: creates a lab or attaches to one, and injects faults into its hosts.
//!
//! Tests, demo and command line hold a `Lab`. All operations are requests to the keeper, so handles in several
//! processes may be used concurrently. The handle that created the lab owns it: when it is dropped, or its process
//! dies, the lab ends.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, ErrorKind};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail};

use crate::machine::disk::{self, Disk};
use crate::machine::{netns, process, sweep};
use crate::network::plan::{self, CONSOLE, Endpoint, MAX_HOSTS, Nic};
use crate::options::{DiskOptions, LabOptions};
use crate::protocol::{BmcMode, CableFault, LabState, Reply, Request, ask, fingerprint};
use crate::run::ended_within;
use crate::{before_the_test, image, inside};

/// A lab shuts down within a second; the margin is for loaded machines.
const END_LIMIT: Duration = Duration::from_secs(30);

/// The discard port: nothing listens there, so a live kernel refuses the connection at once.
const UNUSED_PORT: u16 = 9;

/// Longest name of a lab; the path of its control socket must fit into the kernel's 108 bytes.
const NAME_MAX: usize = 40;

/// A running lab.
#[derive(Debug)]
pub struct Lab {
    folder: PathBuf,
    group: PathBuf,
    /// The `lab` binary as the keeper runs it, even if the file was replaced meanwhile.
    binary: File,
    hosts: usize,
    /// luci runs on a separate machine.
    console: bool,
    /// Layers of the system that the hosts boot.
    image: Vec<PathBuf>,
    /// The hosts are emulated, which makes them much slower.
    pub has_kernels: bool,
    /// The keeper, whose input this handle keeps open, if the handle owns the lab.
    owned: Option<Child>,
}

/// Names of the running labs of this machine.
pub fn list() -> Vec<String> {
    let Ok(entries) = fs::read_dir(sweep::base_folder()) else { return Vec::new() };
    let mut names: Vec<_> = entries
        .flatten()
        .filter(|entry| sweep::keeper_of(&entry.path()).is_some())
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .collect();
    names.sort();
    names
}

impl Lab {
    /// The machine of luci needs no kernel of its own.
    pub(crate) fn is_emulated(&self, host: usize) -> bool {
        self.has_kernels && host != CONSOLE
    }

    /// Creates a lab that lives as long as this handle. First removes the leftovers of dead labs.
    pub fn create(options: LabOptions) -> Result<Lab> {
        Lab::start(options, true)
    }

    /// Creates a lab that runs until [`Lab::down`] or `lab down`.
    pub fn create_detached(options: LabOptions) -> Result<Lab> {
        Lab::start(options, false)
    }

    /// Attaches to a running lab without taking ownership.
    pub fn attach(name: &str) -> Result<Lab> {
        let folder = sweep::base_folder().join(name);
        let Some(keeper) = sweep::keeper_of(&folder) else {
            bail!("no lab named {name} is running; `lab list` shows those that are");
        };
        Lab::open(folder, keeper, None)
    }

    fn open(folder: PathBuf, keeper: u32, owned: Option<Child>) -> Result<Lab> {
        let options: LabOptions = serde_json::from_slice(&fs::read(folder.join("lab.json"))?)?;
        let group = PathBuf::from(fs::read_to_string(folder.join("cgroup"))?.trim());
        let binary = File::open(format!("/proc/{keeper}/exe")).context("the lab's keeper ended")?;
        let LabOptions { hosts, console, image, kernel, .. } = options;
        Ok(Lab { folder, group, binary, hosts, console, image, has_kernels: kernel.is_some(), owned })
    }

    fn start(mut options: LabOptions, owned: bool) -> Result<Lab> {
        check(&options)?;
        if options.image.is_empty() {
            options.image = image::find()?;
        }
        sweep::sweep().context("cannot remove what a dead lab left")?;
        let name = options.name.get_or_insert_with(unique_name).clone();
        let folder = make_folder(&name)?;
        process::write_identity(&folder.join("owner"), std::process::id())?;
        let started = prepare(&folder, &options).and_then(|()| before_the_test(start_keeper(&folder, owned)));
        let child = started.inspect_err(|_| {
            let _ = sweep::remove(&folder);
        })?;
        let keeper = child.id();
        Lab::open(folder, keeper, owned.then_some(child))
    }

    /// Name of the lab.
    pub fn name(&self) -> String {
        self.folder.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// The lab's directory, removed at shutdown.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Number of hosts.
    pub fn hosts(&self) -> usize {
        self.hosts
    }

    pub(crate) fn group(&self) -> &Path {
        &self.group
    }

    /// Path of the `lab` binary, valid in this process and in children until they run it.
    pub(crate) fn program(&self) -> PathBuf {
        PathBuf::from(format!("/proc/self/fd/{}", self.binary.as_raw_fd()))
    }

    /// Process id, on the machine, of a host's pid 1; `None` if it is off.
    pub fn init(&self, host: usize) -> Option<u32> {
        fs::read_to_string(self.place(host).join("init")).ok()?.parse().ok()
    }

    /// Whether the host is powered on and its pid 1 runs. [`Lab::power_on`] returns when it has booted.
    pub fn is_up(&self, host: usize) -> bool {
        self.init(host).is_some()
    }

    fn place(&self, host: usize) -> PathBuf {
        self.folder.join("hosts").join(plan::host_name(host))
    }

    /// The network namespace of a place, to be entered by threads.
    pub(crate) fn namespace(&self, place: Endpoint) -> Result<File> {
        let path = match self.machine(place) {
            Some(host) => {
                let init = self.init(host).with_context(|| format!("{} has no power", place.name()))?;
                PathBuf::from(format!("/proc/{init}/ns/net"))
            }
            None => self.folder.join("net").join(place.name()),
        };
        File::open(&path).with_context(|| format!("cannot open the network of {}", place.name()))
    }

    fn act(&self, request: &Request) -> Result<SystemTime> {
        match ask(&self.folder, request)? {
            Reply::Done { at } => Ok(UNIX_EPOCH + Duration::from_secs_f64(at)),
            other => bail!("unexpected reply to {request:?}: {other:?}"),
        }
    }

    /// The machine behind a place, if it is one.
    pub(crate) fn machine(&self, place: Endpoint) -> Option<usize> {
        match place {
            Endpoint::Host(host) => Some(host),
            Endpoint::Luci if self.console => Some(CONSOLE),
            Endpoint::Luci | Endpoint::Client => None,
        }
    }

    /// Powers a host on and waits until systemd has finished booting.
    pub fn power_on(&self, host: usize) -> Result<SystemTime> {
        self.act(&Request::PowerOn { host })
    }

    /// Cuts the power and waits until the host is gone. Returns the last time at which it could send a frame.
    pub fn power_off(&self, host: usize) -> Result<SystemTime> {
        self.act(&Request::PowerOff { host })
    }

    /// Cuts the power of a host and of its BMC, until [`Lab::restore`]. Returns the time of [`Lab::power_off`].
    pub fn pull_plug(&self, host: usize) -> Result<SystemTime> {
        self.set_bmc(host, BmcMode::Silent)?;
        self.power_off(host)
    }

    /// Power-cycles a host.
    pub fn power_cycle(&self, host: usize) -> Result<SystemTime> {
        self.act(&Request::Cycle { host })
    }

    /// Powers on all hosts in parallel, and luci's machine if there is one.
    pub fn power_on_all(&self) -> Result<()> {
        std::thread::scope(|scope| {
            let machines = (1..=self.hosts).chain(self.console.then_some(CONSOLE));
            let threads: Vec<_> = machines.map(|host| scope.spawn(move || self.power_on(host))).collect();
            for thread in threads {
                thread.join().map_err(|_| anyhow::anyhow!("a thread that powers a host on panicked"))??;
            }
            Ok(())
        })
    }

    /// Stops every process of a host; its kernel still answers ping and accepts connections.
    pub fn freeze(&self, host: usize) -> Result<SystemTime> {
        self.act(&Request::Freeze { host })
    }

    /// Resumes a frozen host.
    pub fn thaw(&self, host: usize) -> Result<SystemTime> {
        self.act(&Request::Thaw { host })
    }

    /// Simulates a kernel hang: the host neither runs nor responds, but its links stay up.
    pub fn hang(&self, host: usize) -> Result<SystemTime> {
        self.act(&Request::Hang { host })
    }

    /// Pauses the host as a hypervisor does: it hangs, and its watchdog stands still.
    pub fn pause(&self, host: usize) -> Result<SystemTime> {
        self.act(&Request::Pause { host })
    }

    /// Resumes a hung or paused host.
    pub fn unhang(&self, host: usize) -> Result<SystemTime> {
        self.act(&Request::Unhang { host })
    }

    /// Cuts cables of a host; they stay cut across power cycles.
    pub fn cut(&self, host: usize, nics: &[Nic], how: CableFault) -> Result<SystemTime> {
        self.act(&Request::Cut { host, nics: nics.to_vec(), how: Some(how) })
    }

    /// Reconnects cables of a host.
    pub fn mend(&self, host: usize, nics: &[Nic]) -> Result<SystemTime> {
        self.act(&Request::Cut { host, nics: nics.to_vec(), how: None })
    }

    /// Partitions the hosts into groups that cannot reach each other on these networks; replaces an earlier partition.
    /// Client, luci and BMCs still reach all of them.
    pub fn partition(&self, groups: &[&[usize]], nics: &[Nic]) -> Result<SystemTime> {
        let groups = groups.iter().map(|group| group.to_vec()).collect();
        self.act(&Request::Partition { groups, nics: nics.to_vec() })
    }

    /// Drops this percentage of a host's frames on a network, in each direction; 0 ends it.
    pub fn loss(&self, host: usize, nic: Nic, percent: u8) -> Result<SystemTime> {
        self.act(&Request::Loss { host, nic, percent })
    }

    /// Ends all cuts, partitions and losses of the whole network.
    pub fn heal(&self) -> Result<SystemTime> {
        self.act(&Request::Heal)
    }

    /// Restores a host: reconnects its cables, thaws it, repairs its BMC and powers it on.
    pub fn restore(&self, host: usize) -> Result<SystemTime> {
        self.act(&Request::Restore { host })
    }

    /// Resets the disk of a powered-off host.
    pub fn wipe(&self, host: usize) -> Result<SystemTime> {
        self.act(&Request::Wipe { host })
    }

    /// Changes how a host's BMC behaves.
    pub fn set_bmc(&self, host: usize, mode: BmcMode) -> Result<SystemTime> {
        self.act(&Request::Bmc { host, mode })
    }

    /// State of all hosts.
    pub fn state(&self) -> Result<LabState> {
        match ask(&self.folder, &Request::State)? {
            Reply::State(state) => Ok(state),
            other => bail!("unexpected reply: {other:?}"),
        }
    }

    /// Whether the kernel at an address answers a place within `limit`: accepts or refuses a TCP connection.
    pub fn reaches(&self, from: Endpoint, address: IpAddr, limit: Duration) -> Result<bool> {
        let target = SocketAddr::new(address, UNUSED_PORT);
        let start = Instant::now();
        netns::inside(&self.namespace(from)?, || {
            loop {
                let left = limit.saturating_sub(start.elapsed()).max(Duration::from_millis(1));
                match TcpStream::connect_timeout(&target, left) {
                    // Neighbour discovery has just failed; a retry may succeed.
                    Err(e) if e.kind() == ErrorKind::HostUnreachable && start.elapsed() < limit => {}
                    Err(e) => return Ok(e.kind() == ErrorKind::ConnectionRefused),
                    Ok(_) => return Ok(true),
                }
            }
        })
    }

    /// Appends a line to events.log.
    pub fn note(&self, text: &str) -> Result<SystemTime> {
        self.act(&Request::Note { text: text.into() })
    }

    /// The operations on hosts so far, one per line, each prefixed with the Unix time.
    pub fn events(&self) -> Result<String> {
        Ok(fs::read_to_string(self.folder.join("events.log"))?)
    }

    fn disk(&self, host: usize) -> Disk {
        Disk { upper: self.place(host).join("disk"), layers: self.image.clone() }
    }

    /// Writes a file on a host, whether it is on or off.
    pub fn put(&self, host: usize, path: impl AsRef<Path>, content: impl AsRef<[u8]>, mode: u32) -> Result<()> {
        match self.init(host) {
            Some(_) if self.is_emulated(host) => self.put_in_guest(host, path.as_ref(), content.as_ref(), mode),
            Some(init) => disk::put_on(init, path.as_ref(), content.as_ref(), mode),
            None => self.disk(host).put(path.as_ref(), content.as_ref(), mode),
        }
    }

    /// Reads a file from a host, whether it is on or off.
    pub fn get(&self, host: usize, path: impl AsRef<Path>) -> Result<String> {
        let content = match self.init(host) {
            Some(_) if self.is_emulated(host) => {
                return self.sh_ok(Endpoint::Host(host), &format!("cat '{}'", path.as_ref().display()));
            }
            Some(init) => disk::get_on(init, path.as_ref()),
            None => self.disk(host).get(path.as_ref()),
        }?;
        Ok(String::from_utf8_lossy(&content).into_owned())
    }

    /// Writes through the guest, which caches its disk and would miss changes made from outside.
    fn put_in_guest(&self, host: usize, path: &Path, content: &[u8], mode: u32) -> Result<()> {
        let (path, content) = (path.display(), str::from_utf8(content).context("only text can be written in a guest")?);
        let script =
            format!("mkdir -p \"$(dirname '{path}')\" && printf %s \"$1\" >'{path}' && chmod {mode:o} '{path}'");
        let done = self.exec(Endpoint::Host(host), &["sh", "-c", &script, "sh", content])?;
        if !done.ok() {
            bail!("cannot write {path} in {}: {}", plan::host_name(host), done.stderr);
        }
        Ok(())
    }

    /// The current boot ID of a host.
    pub fn boot_id(&self, host: usize) -> Result<String> {
        if self.is_emulated(host) {
            return Ok(self.get(host, "/proc/sys/kernel/random/boot_id")?.trim().to_owned());
        }
        // Read the backing file: the machine's own boot id becomes visible while a dying host is being unmounted.
        Ok(self.get(host, inside::BOOT_ID)?.trim().to_owned())
    }

    /// The folder on the machine with everything that a host has written to its disk.
    pub fn disk_of(&self, place: Endpoint) -> PathBuf {
        self.folder.join("hosts").join(place.name()).join("disk")
    }

    /// The journal of a unit across all boots, whether the host is on or off.
    pub fn journal(&self, place: Endpoint, unit: &str) -> Result<String> {
        let host = self.machine(place).with_context(|| format!("{} has no journal", place.name()))?;
        let words = ["journalctl", "--no-pager", "--output=short-precise", "--unit", unit];
        if self.is_up(host) {
            return Ok(self.exec(place, &words)?.stdout);
        }
        let folder = self.place(host).join("disk/var/log/journal");
        let read = Command::new(words[0]).args(&words[1..]).arg("--directory").arg(folder).output();
        Ok(String::from_utf8_lossy(&read.context("cannot run journalctl")?.stdout).into_owned())
    }

    /// Shuts the lab down and removes it.
    pub fn down(mut self) -> Result<()> {
        let folder = self.folder.clone();
        match self.owned.take() {
            Some(child) => end(child, &folder),
            None => ask(&folder, &Request::Down).map(drop),
        }
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        if let Some(child) = self.owned.take()
            && let Err(e) = end(child, &self.folder)
        {
            inside::note(&format!("the lab {} did not end well: {e:#}", self.name()));
        }
    }
}

/// Releases an owned keeper and waits until it has taken its lab down.
fn end(mut keeper: Child, folder: &Path) -> Result<()> {
    drop(keeper.stdin.take());
    if !ended_within(&keeper, END_LIMIT)? {
        keeper.kill()?;
    }
    let status = keeper.wait()?;
    if status.success() {
        return Ok(());
    }
    let log = fs::read_to_string(folder.join("keeper.log")).unwrap_or_default();
    sweep::remove(folder)?;
    bail!("the keeper ended with {status} and said: {log}")
}

fn check(options: &LabOptions) -> Result<()> {
    if !rustix::process::geteuid().is_root() {
        bail!("the lab makes namespaces and needs root: run this as root, for instance `sudo -E cargo xtask test`");
    }
    if !(1..=MAX_HOSTS).contains(&options.hosts) {
        bail!("a lab has 1 to {MAX_HOSTS} hosts, not {}", options.hosts);
    }
    if let Some(name) = &options.name
        && (name.is_empty() || name.len() > NAME_MAX || !name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-'))
    {
        bail!("the name of a lab has 1 to {NAME_MAX} letters, digits and dashes, not {name:?}");
    }
    let needed = [("ip", "iproute2"), ("nft", "nftables"), ("ipmi_sim", "openipmi")];
    for (program, package) in needed.into_iter().filter(|(program, _)| options.bmcs || *program != "ipmi_sim") {
        if !crate::run::SYSTEM_PATH.split(':').any(|folder| Path::new(folder).join(program).exists()) {
            bail!("{program} is not installed; apt install {package}");
        }
    }
    for (path, _) in &options.binds {
        if !path.exists() {
            bail!("{} does not exist and cannot be shown to the hosts", path.display());
        }
    }
    Ok(())
}

/// Creates the directory of a new lab.
fn make_folder(name: &str) -> Result<PathBuf> {
    let base = sweep::base_folder();
    // Retry, because another lab that is shutting down may remove the empty base directory.
    for _ in 0..3 {
        fs::create_dir_all(&base).with_context(|| format!("cannot make {}", base.display()))?;
        let Ok(base) = base.canonicalize() else { continue };
        let folder = base.join(name);
        match fs::create_dir(&folder) {
            Ok(()) => return Ok(folder),
            Err(e) if e.kind() == ErrorKind::NotFound => {}
            Err(e) if e.kind() == ErrorKind::AlreadyExists => {
                bail!("a lab named {name} is running; end it with `lab --name {name} down` or choose another name")
            }
            Err(e) => return Err(e).with_context(|| format!("cannot make {}", folder.display())),
        }
    }
    bail!("{} vanishes as soon as it is made", base.display())
}

fn unique_name() -> String {
    static COUNT: AtomicU32 = AtomicU32::new(1);
    format!("lab-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed))
}

fn prepare(folder: &Path, options: &LabOptions) -> Result<()> {
    fs::write(folder.join("lab.json"), serde_json::to_vec(options)?)?;
    fs::create_dir(folder.join("disks"))?;
    for DiskOptions { serial, size_mb, .. } in &options.disks {
        File::create(folder.join("disks").join(serial))?.set_len(size_mb << 20)?;
    }
    fs::write(folder.join("places.hosts"), plan::hosts_file(options.hosts))?;
    options.machines().try_for_each(|host| disk::lay_out(folder, host))
}

/// Starts the keeper and waits until it reports that the lab is up.
fn start_keeper(folder: &Path, owned: bool) -> Result<Child> {
    let program = lab_binary()?;
    let mut child = Command::new(&program)
        .arg("__keeper")
        .arg(folder)
        .arg(if owned { "owned" } else { "detached" })
        .current_dir("/")
        .stdin(if owned { Stdio::piped() } else { Stdio::null() })
        .stdout(Stdio::piped())
        .stderr(File::create(folder.join("keeper.log"))?)
        .spawn()
        .with_context(|| format!("cannot run {}", program.display()))?;
    let mut line = String::new();
    let output = child.stdout.take().context("the keeper has an output")?;
    BufReader::new(output).read_line(&mut line)?;
    match line.trim().split_once(' ') {
        Some(("ready", version)) if version == fingerprint() => return Ok(child),
        Some(("ready", _)) => {
            drop(child.stdin.take());
            let _ = child.kill();
            let _ = child.wait();
            bail!("{} is of another build than this program; run: cargo build -p lab", program.display());
        }
        _ => {}
    }
    let _ = child.kill();
    let _ = child.wait();
    let log = fs::read_to_string(folder.join("keeper.log")).unwrap_or_default();
    bail!("the lab did not come up: {} {log}", line.trim().trim_start_matches("failed "))
}

/// The `lab` binary: `$LAB_BIN`, this program itself, or the one that cargo built beside it.
pub(crate) fn lab_binary() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("LAB_BIN") {
        return Ok(path.into());
    }
    let this = std::env::current_exe()?;
    if this.file_name().is_some_and(|name| name == "lab") {
        return Ok(this);
    }
    this.ancestors().skip(1).map(|folder| folder.join("lab")).find(|path| path.is_file()).with_context(|| {
        format!("no `lab` binary near {}; build it with `cargo build -p lab` or set LAB_BIN", this.display())
    })
}
