//! A host that runs its own kernel: QEMU replaces the process that would execute systemd.
//!
//! The host's maker process calls [`boot`] and waits for QEMU to exit. As on other hosts, the disk is an overlay on the
//! machine; the guest mounts it over 9p, and /usr from disk images. Cables, power and BMC work as on other hosts.
//! Commands arrive over TCP at an address that is reachable only from the host's own network namespace, so they still
//! work when its cables are cut.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv6Addr, Shutdown, SocketAddrV6, TcpStream};
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rustix::mount::MountPropagationFlags;

use super::init::{NOTIFY_OUTSIDE, bind_given, mount_disk};
use crate::machine::netns;
use crate::network::plan::{self, Nic};
use crate::options::LabOptions;

/// Where `/lab/run` listens.
const PORT: u16 = 514;
/// Index of the bridge to the management interface, used as the scope of the link-local address.
const BRIDGE: u32 = 102;
/// Delay between connection attempts while a host boots.
const PAUSE: Duration = Duration::from_millis(200);
/// The timeout for commands that specify none.
const LONG_S: u64 = 24 * 3600;

/// With less, the programs of Docker do not stay in the page cache.
const MEMORY_MB: &str = "1280";
/// Use a basic CPU model, because every feature slows down emulation without KVM. QEMU discards all translated
/// code when it exceeds `tb-size`, and a boot with Docker already fills 256 MB.
const ARGUMENTS: &str = "-nodefaults -no-user-config -display none -machine q35,usb=off,sata=off,smbus=off,vmport=off,hpet=off \
    -accel tcg,thread=multi,tb-size=1024 -cpu Nehalem,+rdrand -smp 1 -device i6300esb";
/// With `norandmaps`, QEMU reuses translated code when a program runs again, which halves the time of agents.
const KERNEL_OPTIONS: &str = "console=ttyS0 quiet loglevel=4 mitigations=off nokaslr tsc=reliable no_timer_check \
    random.trust_cpu=on audit=0 selinux=0 apparmor=0 nowatchdog net.ifnames=0 cryptomgr.notests norandmaps init_on_alloc=0";

/// Starts the host in the namespaces of the calling process.
pub(super) fn boot(folder: &Path, host: usize, options: &LabOptions, kernel: &Path) -> Result<Child> {
    let place = folder.join("hosts").join(plan::host_name(host));
    let root = place.join("root");
    rustix::mount::mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)?;
    mount_disk(options, &place, &root)?;
    bind_given(options, &root)?;
    let mut command = Command::new("qemu-system-x86_64");
    let mut append = KERNEL_OPTIONS.to_owned();
    let mut lines = Vec::new();
    for nic in Nic::ALL {
        let (device, number) = (nic.device(), nic.index());
        append += &format!(" lab.{device}={}/24", nic.address(host));
        lines.push(format!(
            "link add b{number} index {} type bridge stp_state 0 forward_delay 0 mcast_snooping 0",
            100 + number
        ));
        lines.push(format!("tuntap add t{number} mode tap"));
        lines.extend(
            [device.to_owned(), format!("t{number}")].map(|port| format!("link set {port} master b{number} up")),
        );
        lines.push(format!("link set b{number} up"));
        command.arg("-netdev").arg(format!("tap,id={device},ifname=t{number},script=no,downscript=no"));
        command.arg("-device").arg(format!("virtio-net-pci,netdev={device},mac={},romfile=", guest_address(host, nic)));
    }
    netns::ip_here(&lines)?;
    command
        .arg("-fsdev")
        .arg(format!("local,id=root,path={},security_model=passthrough,multidevs=remap", root.display()));
    command.args(["-device", "virtio-9p-pci,fsdev=root,mount_tag=root"]);
    for (number, tree) in options.image.iter().enumerate() {
        let file = tree.with_file_name("usr.img");
        ensure!(file.exists(), "{} does not exist; run: cargo xtask lab --kernel", file.display());
        command.arg("-drive").arg(format!("id=usr{number},if=none,format=raw,readonly=on,file={}", file.display()));
        command.arg("-device").arg(format!("virtio-blk-pci,drive=usr{number}"));
    }
    for disk in options.disks.iter().filter(|disk| disk.host.is_none_or(|only| only == host)) {
        let name = &disk.serial;
        let file = folder.join("disks").join(name);
        command.arg("-drive").arg(format!("id={name},if=none,format=raw,cache=writethrough,file={}", file.display()));
        command.arg("-device").arg(format!("virtio-blk-pci,drive={name},serial={name},share-rw=on"));
    }
    command.args(ARGUMENTS.split_whitespace()).args(["-m", MEMORY_MB]);
    command.arg("-serial").arg(format!("file:{}", place.join("console").display()));
    command.arg("-kernel").arg(kernel.join("vmlinux")).arg("-initrd").arg(kernel.join("initrd"));
    command.args(["-append", &append]).env("PATH", crate::run::SYSTEM_PATH).stdin(Stdio::null()).stdout(Stdio::null());
    command.spawn().context("cannot run qemu-system-x86_64; run: cargo xtask lab --kernel")
}

/// Waits for the end of the boot and reports it to the keeper, as systemd does on other hosts.
pub(super) fn report_boot(folder: &Path, host: usize) -> Result<()> {
    while run(host, Duration::ZERO, &["systemctl", "is-system-running", "--wait"].map(String::from)).is_err() {
        std::thread::sleep(PAUSE);
    }
    let notices = folder.join("hosts").join(plan::host_name(host)).join(NOTIFY_OUTSIDE);
    UnixDatagram::unbound()?.send_to(b"READY=1", notices)?;
    Ok(())
}

/// Runs a command and forwards its output; the caller is in the network namespace of the host.
pub(super) fn run_command(host: usize, limit: Duration, words: &[String]) -> Result<i32> {
    let (code, stdout, stderr) = run(host, limit, words)?;
    std::io::stdout().write_all(&stdout)?;
    std::io::stderr().write_all(&stderr)?;
    Ok(code)
}

/// Exit code, output and errors of a command.
fn run(host: usize, limit: Duration, words: &[String]) -> Result<(i32, Vec<u8>, Vec<u8>)> {
    let limit_s = if limit.is_zero() { LONG_S } else { limit.as_secs().max(1) };
    let address = SocketAddrV6::new(link_address(host), PORT, 0, BRIDGE);
    let mut stream =
        TcpStream::connect_timeout(&address.into(), Duration::from_secs(5)).context("the host does not answer")?;
    stream.write_all(format!("{limit_s}\0{}", words.join("\0")).as_bytes())?;
    stream.shutdown(Shutdown::Write)?;
    let mut answer = BufReader::new(stream);
    let mut head = String::new();
    answer.read_line(&mut head)?;
    let Some((code, length)) = head.trim().split_once(' ') else { bail!("the host lost power") };
    let mut stdout = vec![0; length.parse()?];
    answer.read_exact(&mut stdout)?;
    let mut stderr = Vec::new();
    answer.read_to_end(&mut stderr)?;
    Ok((code.parse()?, stdout, stderr))
}

/// The guest needs its own MAC address, because a bridge does not forward frames addressed to its ports.
fn guest_address(host: usize, nic: Nic) -> String {
    format!("52:54:00:50:{:02x}:{host:02x}", nic.index())
}

/// The link-local address that the kernel derives from the management interface's MAC address.
fn link_address(host: usize) -> Ipv6Addr {
    let last = u16::try_from(Nic::Management.index() << 8 | host).unwrap_or(u16::MAX);
    Ipv6Addr::new(0xfe80, 0, 0, 0, 0x5054, 0x00ff, 0xfe50, last)
}
