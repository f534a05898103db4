//! Reads the storage of this node from lsblk, LVM, open-iscsi and fstab. Anything that is not installed or configured
//! is omitted.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use machine::atomic_files::off_loop;
use machine::process::capture;
use management::setup::storage::{Disk, Volume, VolumeGroup, sbd};
use serde::{Deserialize, Deserializer};

use super::{devices_file, run};
use crate::http::problem::ApiError;

/// Without NAME, lsblk prints a flat list, in which no disk has users.
const COLUMNS: &str = "NAME,PATH,TYPE,SIZE,WWN,SERIAL,MODEL,FSTYPE,LABEL,PTTYPE,MOUNTPOINTS";

/// A disk with its device on this node.
#[derive(Debug)]
pub(super) struct LocalDisk {
    pub(super) disk: Disk,
    pub(super) device: PathBuf,
    /// Its partitions.
    pub(super) parts: Vec<PathBuf>,
}

impl LocalDisk {
    /// The partitions, then the whole disk.
    pub(super) fn devices(&self) -> impl Iterator<Item = &PathBuf> {
        self.parts.iter().chain([&self.device])
    }

    pub(super) fn is_multipath(&self) -> bool {
        self.device.starts_with("/dev/mapper")
    }

    /// The devices that must be unused. The partitions of a multipath map always hold the map.
    pub(super) fn claimable(&self) -> Vec<PathBuf> {
        if self.is_multipath() && !self.parts.is_empty() {
            self.parts.clone()
        } else {
            self.devices().cloned().collect()
        }
    }
}

pub(super) fn hostname() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

#[derive(Deserialize)]
struct Lsblk {
    #[serde(default)]
    blockdevices: Vec<Device>,
}

#[derive(Debug, Deserialize)]
struct Device {
    path: PathBuf,
    #[serde(rename = "type")]
    kind: String,
    size: u64,
    wwn: Option<String>,
    serial: Option<String>,
    model: Option<String>,
    fstype: Option<String>,
    label: Option<String>,
    pttype: Option<String>,
    #[serde(default)]
    mountpoints: Vec<Option<String>>,
    #[serde(default)]
    children: Vec<Device>,
}

/// The disks that can be uniquely identified on all nodes.
pub(super) async fn disks() -> Result<Vec<LocalDisk>, ApiError> {
    let ended = run("lsblk", &["--json", "--bytes", "--output", COLUMNS]).await?;
    let mut disks = read_disks(&ended.stdout)?;
    for found in disks.iter_mut().filter(|found| found.disk.content.is_empty() && found.disk.users.is_empty()) {
        if has_header(&found.device).await {
            found.disk.content.push(sbd::CONTENT.to_owned());
        }
    }
    Ok(off_loop(move || {
        let links = stable_links();
        for found in &mut disks {
            found.disk.link = found.device.canonicalize().ok().and_then(|device| links.get(&device).cloned());
        }
        disks
    })
    .await)
}

/// One name in /dev/disk/by-id for each device. Names that LVM adds are skipped: they vanish when the disk is erased.
fn stable_links() -> BTreeMap<PathBuf, String> {
    let entries = std::fs::read_dir("/dev/disk/by-id").into_iter().flatten().flatten();
    let entries = entries.filter(|entry| !entry.file_name().to_string_lossy().starts_with("lvm-"));
    let mut links: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    links.sort();
    links.into_iter().filter_map(|link| Some((link.canonicalize().ok()?, link.display().to_string()))).collect()
}

fn read_disks(json: &str) -> Result<Vec<LocalDisk>, ApiError> {
    let lsblk: Lsblk = serde_json::from_str(json).map_err(|error| ApiError::internal(&error))?;
    let mut found: BTreeMap<String, LocalDisk> = BTreeMap::new();
    for device in lsblk.blockdevices.into_iter().filter(|device| device.kind == "disk") {
        let known = |id: &Option<String>| id.as_deref().map(str::trim).filter(|id| !id.is_empty()).map(str::to_owned);
        let Some(id) = known(&device.wwn).or_else(|| known(&device.serial)) else { continue };
        let model = device.model.clone().unwrap_or_default().trim().to_owned();
        let (paths, device) = match device.children.iter().position(|child| child.kind == "mpath") {
            Some(place) => (0, device.children.into_iter().nth(place)),
            None => (1, Some(device)),
        };
        let Some(device) = device else { continue };
        let earlier = found.remove(&id);
        let mut this = LocalDisk {
            disk: Disk {
                id: id.clone(),
                name: device.path.file_name().unwrap_or_default().to_string_lossy().into_owned(),
                link: None,
                size_bytes: device.size,
                model,
                content: content(&device),
                users: users(&device),
                paths,
            },
            parts: device
                .children
                .iter()
                .filter(|child| child.kind == "part")
                .map(|child| child.path.clone())
                .collect(),
            device: device.path,
        };
        if let Some(earlier) = earlier {
            let paths = paths + earlier.disk.paths;
            // A volume belongs on the map, even if a path is outside of it.
            if earlier.is_multipath() || !this.is_multipath() {
                this = earlier;
            }
            this.disk.paths = paths;
        }
        found.insert(id, this);
    }
    Ok(found.into_values().collect())
}

fn content(device: &Device) -> Vec<String> {
    let named = |kind: &String| match &device.label {
        Some(label) => format!("{kind} “{label}”"),
        None => kind.clone(),
    };
    let table = device.pttype.iter().filter(|_| device.fstype.is_none()).map(|kind| format!("{kind} partition table"));
    let parts = device.children.iter().filter(|child| child.kind == "part").flat_map(content);
    device.fstype.iter().map(named).chain(table).chain(parts).collect()
}

/// Mount points, active volumes and whatever else the kernel has built on a device.
fn users(device: &Device) -> Vec<String> {
    let mut users: Vec<String> = device.mountpoints.iter().flatten().cloned().collect();
    for child in &device.children {
        if child.kind != "part" {
            users.push(child.path.display().to_string());
        }
        users.extend(self::users(child));
    }
    users
}

/// LVM writes numbers as text.
fn number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
}

#[derive(Deserialize)]
struct Report {
    report: Vec<Rows>,
}

#[derive(Deserialize)]
struct Rows {
    #[serde(default)]
    vg: Vec<GroupRow>,
    #[serde(default)]
    lv: Vec<VolumeRow>,
}

#[derive(Deserialize)]
struct GroupRow {
    vg_name: String,
    vg_uuid: String,
    #[serde(deserialize_with = "number")]
    vg_size: u64,
    #[serde(deserialize_with = "number")]
    vg_free: u64,
    vg_systemid: String,
    vg_lock_type: String,
}

#[derive(Deserialize)]
struct VolumeRow {
    vg_name: String,
    lv_name: String,
    lv_uuid: String,
    #[serde(deserialize_with = "number")]
    lv_size: u64,
    lv_active: String,
}

/// The volume groups that a node sees.
#[derive(Default)]
pub(super) struct Groups {
    /// Includes those that belong to other nodes.
    pub(super) usable: Vec<VolumeGroup>,
    /// Includes those that are not in the devices file.
    pub(super) clustered: Vec<String>,
    pub(super) unlisted: Vec<String>,
}

pub(super) async fn groups() -> Result<Groups, ApiError> {
    let report = |report: &'static str, columns: &'static str, devices: &'static [&'static str]| async move {
        // With locks, the report would block while dlm waits for fencing.
        let scope = [report, "--foreign", "--shared", "--nolocking", "--nohints"];
        let format = ["--reportformat", "json", "--units", "b", "--nosuffix", "--options", columns];
        run("lvm", &[&scope[..], &format, devices].concat()).await
    };
    let columns = "vg_name,vg_uuid,vg_size,vg_free,vg_systemid,vg_lock_type";
    let groups = report("vgs", columns, &[]).await;
    let volumes = report("lvs", "vg_name,lv_name,lv_uuid,lv_size,lv_active", &[]).await;
    let (Ok(groups), Ok(volumes)) = (groups, volumes) else { return Ok(Groups::default()) };
    let read = |groups: &str| read_groups(groups, &volumes.stdout).map_err(|error| ApiError::internal(&error));
    let mut found =
        Groups { usable: read(&groups.stdout)?, clustered: clustered_groups(&groups.stderr), unlisted: Vec::new() };
    if devices_file::is_used().await
        && let Ok(all) = report("vgs", columns, &devices_file::IGNORED).await
    {
        let unlisted = read(&all.stdout)?.into_iter().filter(|one| found.usable.iter().all(|it| it.uuid != one.uuid));
        found.unlisted = unlisted.map(|group| group.name).collect();
        found.clustered = clustered_groups(&all.stderr);
    }
    Ok(found)
}

/// LVM names a clustered group only in a warning.
pub(super) fn clustered_groups(warnings: &str) -> Vec<String> {
    let skipped = |line: &str| Some(line.split_once("Skipping clustered VG ")?.1.strip_suffix('.')?.to_owned());
    warnings.lines().filter_map(skipped).collect()
}

fn read_groups(groups: &str, volumes: &str) -> Result<Vec<VolumeGroup>, serde_json::Error> {
    let groups: Report = serde_json::from_str(groups)?;
    let volumes: Report = serde_json::from_str(volumes)?;
    let volumes: Vec<VolumeRow> = volumes.report.into_iter().flat_map(|rows| rows.lv).collect();
    let of = |name: &str| {
        let own = volumes.iter().filter(|row| row.vg_name == name);
        own.map(|row| Volume {
            name: row.lv_name.clone(),
            uuid: row.lv_uuid.clone(),
            size_bytes: row.lv_size,
            active: row.lv_active == "active",
        })
        .collect()
    };
    let groups = groups.report.into_iter().flat_map(|rows| rows.vg);
    Ok(groups
        .map(|row| VolumeGroup {
            volumes: of(&row.vg_name),
            name: row.vg_name,
            uuid: row.vg_uuid,
            size_bytes: row.vg_size,
            free_bytes: row.vg_free,
            system_id: row.vg_systemid,
            shared: !matches!(row.vg_lock_type.as_str(), "" | "none"),
        })
        .collect())
}

/// A disk that does not respond must not delay the report for long.
const READ_WAIT: Duration = Duration::from_secs(5);

/// Whether a disk begins with an SBD header. Bypasses the cache, because other nodes write to the disk.
pub(super) async fn has_header(device: &Path) -> bool {
    let input = format!("if={}", device.display());
    let arguments = [input.as_str(), "bs=4096", "count=1", "iflag=direct", "status=none"];
    capture("/bin/dd", &arguments, READ_WAIT).await.is_ok_and(|ended| ended.stdout.starts_with(sbd::MAGIC))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::storage::report::{initiator, mount_points, read_sessions};

    #[test]
    fn disks_are_named_by_what_they_report_and_say_what_uses_them() {
        let json = r#"{"blockdevices": [
          {"path":"/dev/sda","type":"disk","size":1073741824,"wwn":"0x6001","serial":"beaf11","model":"VIRTUAL-DISK    ","fstype":"LVM2_member",
           "label":null,"pttype":null,"mountpoints":[null],"children":[
             {"path":"/dev/mapper/web-data","type":"lvm","size":1069547520,"wwn":null,"serial":null,"model":null,"fstype":"ext4","label":null,
              "pttype":null,"mountpoints":["/srv/web"]}]},
          {"path":"/dev/vda","type":"disk","size":512,"wwn":null,"serial":"shared","model":null,"fstype":null,"label":null,"pttype":"gpt",
           "mountpoints":[null],"children":[
             {"path":"/dev/vda1","type":"part","size":256,"wwn":null,"serial":null,"model":null,"fstype":"xfs","label":"old","pttype":"gpt",
              "mountpoints":[null]}]},
          {"path":"/dev/vdb","type":"disk","size":512,"wwn":null,"serial":null,"model":null,"fstype":null,"label":null,"pttype":null,
           "mountpoints":[null]}]}"#;
        let found = read_disks(json).unwrap();
        let summary: Vec<_> =
            found.iter().map(|it| (it.disk.id.as_str(), it.disk.content.join(", "), it.disk.users.join(" "))).collect();
        assert_eq!(
            summary,
            [
                ("0x6001", "LVM2_member".to_owned(), "/dev/mapper/web-data /srv/web".to_owned()),
                ("shared", "gpt partition table, xfs “old”".to_owned(), String::new()),
            ]
        );
        assert_eq!(found[1].parts, [PathBuf::from("/dev/vda1")]);
    }

    #[test]
    fn two_connections_count_until_multipath_combines_them() {
        let disk = |name: &str, children: &str| {
            format!(
                r#"{{"path":"/dev/{name}","type":"disk","size":1,"wwn":"0x6001","serial":null,"model":null,"fstype":null,"label":null,"pttype":null,"mountpoints":[null],"children":[{children}]}}"#
            )
        };
        let combined = r#"{"path":"/dev/mapper/mpatha","type":"mpath","size":1,"wwn":null,"serial":null,"model":null,"fstype":null,"label":null,"pttype":null,"mountpoints":[null]}"#;
        let map = "/dev/mapper/mpatha";
        for (first, second, device, paths) in
            [("", "", "/dev/sda", 2), (combined, combined, map, 0), ("", combined, map, 1)]
        {
            let json = format!(r#"{{"blockdevices":[{},{}]}}"#, disk("sda", first), disk("sdb", second));
            let found = read_disks(&json).unwrap();
            assert_eq!((found.len(), found[0].device.as_path(), found[0].disk.paths), (1, Path::new(device), paths));
        }
    }

    #[test]
    fn groups_are_read_with_their_volumes() {
        let groups = r#"{"report":[{"vg":[{"vg_name":"web","vg_uuid":"g","vg_size":"1069547520","vg_free":"0","vg_systemid":"node1","vg_lock_type":""}]}]}"#;
        let volumes = r#"{"report":[{"lv":[{"vg_name":"web","lv_name":"data","lv_uuid":"v","lv_size":"1069547520","lv_active":"active"}]}]}"#;
        let found = read_groups(groups, volumes).unwrap();
        assert_eq!((found[0].system_id.as_str(), found[0].volumes[0].active), ("node1", true));
    }

    #[test]
    fn files_and_sessions_are_read() {
        assert_eq!(initiator("## comment\nInitiatorName=iqn.a:b\n").as_deref(), Some("iqn.a:b"));
        assert_eq!(initiator("GenerateName=yes\n"), None);
        assert_eq!(mount_points("# /dev/x /y\nUUID=1 / ext4 defaults 0 1\n/dev/sda2 none swap sw 0 0\n"), ["/"]);
        let sessions = read_sessions("tcp: [1] 10.0.0.3:3260,1 iqn.2026-01.org:disk (non-flash)\n");
        assert_eq!(
            (sessions[0].portal.as_str(), sessions[0].target.as_str()),
            ("10.0.0.3:3260", "iqn.2026-01.org:disk")
        );
    }
}
