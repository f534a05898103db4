//! Reads the arguments of the storage commands of `ccs` into a plan.

use management::setup::storage::sbd::{self, NewSbd};
use management::setup::storage::{FileSystem, NewDrbd, Plan, parse_size_mb};
use model::ids::{NodeName, ServiceName};

use crate::ccs::command_line::options::attributes;
use crate::ccs::fault::CcsError;

fn size_mb(text: &str) -> Result<u64, CcsError> {
    parse_size_mb(text).ok_or_else(|| CcsError::usage(format!("'{text}' is not a size; examples: 500M, 20G")))
}

/// The `NAME=VALUE` arguments of a command.
struct Settings(Vec<(String, String)>);

impl Settings {
    fn take(&mut self, name: &str) -> Option<String> {
        self.0.iter().position(|(key, _)| key == name).map(|place| self.0.remove(place).1)
    }

    fn require(&mut self, name: &str) -> Result<String, CcsError> {
        self.take(name).ok_or_else(|| CcsError::usage(format!("{name}= is missing")))
    }

    fn flag(&mut self, name: &str) -> Result<bool, CcsError> {
        match self.take(name).unwrap_or_default().to_lowercase().as_str() {
            "1" | "yes" | "on" | "true" => Ok(true),
            "" | "0" | "no" | "off" | "false" => Ok(false),
            _ => Err(CcsError::usage(format!("{name}= is 1 or 0"))),
        }
    }

    fn file_system(&mut self) -> Result<FileSystem, CcsError> {
        let Some(name) = self.take("fstype") else { return Ok(FileSystem::Ext4) };
        FileSystem::parse(&name.to_lowercase()).ok_or_else(|| CcsError::usage("fstype= is ext4, xfs or gfs2"))
    }
}

pub(in crate::ccs) fn plan(command: &str, arguments: &[String]) -> Result<Plan, CcsError> {
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let volume = |name: &str| {
        let names = name.split_once('/').map(|(group, volume)| (group.to_owned(), volume.to_owned()));
        names.ok_or_else(|| CcsError::usage("name the volume as GROUP/VOLUME"))
    };
    Ok(match (command, &words[..]) {
        ("loginiscsi", [portal, target, rest @ ..]) => {
            let user = match rest {
                [] => None,
                [user] => Some(user.strip_prefix("user=").unwrap_or(user).to_owned()),
                [_, word, ..] => return Err(CcsError::usage(format!("unexpected argument '{word}'"))),
            };
            Plan::LogIn { portal: (*portal).to_owned(), target: (*target).to_owned(), user }
        }
        ("growvolume", [name, size]) => {
            let (group, volume) = volume(name)?;
            Plan::GrowVolume { group, volume, add_mb: size_mb(size)? }
        }
        ("sharevolume", [name]) => volume(name).map(|(group, volume)| Plan::AddNodes { group, volume })?,
        ("addvolume", [_, _, ..]) => with_settings(command, arguments, new_volume)?,
        ("convertgroup", [_, ..]) => with_settings(command, arguments, conversion)?,
        ("adddrbd", [_, ..]) => with_settings(command, arguments, new_drbd)?,
        ("addsbd", [_, ..]) => with_settings(command, arguments, |disks, given| new_sbd(&disks, given))?,
        ("resolvedrbd", [_, ..]) => with_settings(command, arguments, |resource, given| {
            let discard = NodeName(given.require("discard")?);
            Ok(Plan::ResolveSplitBrain { resource, discard, confirm: given.take("confirm") })
        })?,
        _ => return Err(CcsError::usage(format!("invalid use of --{command}"))),
    })
}

/// Reads a name followed by settings, and refuses settings that `read` does not take.
fn with_settings(
    command: &str,
    arguments: &[String],
    read: fn(String, &mut Settings) -> Result<Plan, CcsError>,
) -> Result<Plan, CcsError> {
    let mut given = Settings(attributes(&arguments[1..])?);
    let plan = read(arguments[0].clone(), &mut given)?;
    match given.0.first() {
        Some((name, _)) => Err(CcsError::usage(format!("{name}= is not an option of --{command}"))),
        None => Ok(plan),
    }
}

fn new_volume(disk: String, given: &mut Settings) -> Result<Plan, CcsError> {
    let file_system = given.file_system()?;
    Ok(Plan::CreateVolume {
        disk,
        group: given.require("group")?,
        volume: given.take("volume").unwrap_or_else(|| "data".to_owned()),
        size_mb: given.take("size").map(|size| size_mb(&size)).transpose()?,
        file_system,
        mountpoint: given.require("mountpoint")?,
        service: service(given.take("service"), file_system)?,
        erase: given.take("erase"),
        mmp: given.flag("mmp")?,
    })
}

fn conversion(group: String, given: &mut Settings) -> Result<Plan, CcsError> {
    let shared = match given.require("access")?.as_str() {
        "shared" => true,
        "exclusive" => false,
        _ => return Err(CcsError::usage("access= is shared or exclusive")),
    };
    Ok(Plan::ConvertGroup { group, shared, confirm: given.take("confirm") })
}

fn new_drbd(resource: String, given: &mut Settings) -> Result<Plan, CcsError> {
    let disk = |text: &str| text.split_once('/').map(|(node, disk)| (node.into(), disk.to_owned()));
    let disks: Option<_> = given.require("disks")?.split(',').map(disk).collect();
    Ok(Plan::CreateDrbd(NewDrbd {
        resource,
        disks: disks.ok_or_else(|| CcsError::usage("name the disks as disks=NODE/DISK,NODE/DISK"))?,
        file_system: given.file_system()?,
        mountpoint: given.require("mountpoint")?,
        service: ServiceName::parse(&given.require("service")?),
        erase: given.take("erase").iter().flat_map(|ids| ids.split(',')).map(str::to_owned).collect(),
    }))
}

fn new_sbd(disks: &str, given: &mut Settings) -> Result<Plan, CcsError> {
    let timeout = given.take("timeout").map(|text| text.trim().trim_end_matches('s').parse());
    let timeout_s = timeout.transpose().map_err(|_| CcsError::usage("timeout= is a number of seconds"))?;
    Ok(Plan::SetUpSbd(NewSbd {
        disks: sbd::split_ids(disks),
        timeout_s: timeout_s.unwrap_or(sbd::TIMEOUT_S),
        erase: sbd::split_ids(&given.take("erase").unwrap_or_default()),
        softdog: given.flag("softdog")?,
    }))
}

/// Only GFS2 needs no service: every node mounts it.
fn service(name: Option<String>, file_system: FileSystem) -> Result<Option<ServiceName>, CcsError> {
    match name {
        None if file_system != FileSystem::Gfs2 => Err(CcsError::usage("service= is missing")),
        name => Ok(name.map(|name| ServiceName::parse(&name))),
    }
}
