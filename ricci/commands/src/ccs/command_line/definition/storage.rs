//! The commands for replicated folders and shared disks.

use super::{ACCEPT, NOTHING, SPACE, Topic};
use crate::command_line::definition::{Key, Keys, key, long, long_value};

pub(super) const FOLDERS: Topic = Topic {
    name: "folders",
    title: "Replicated folders",
    about: "DRBD keeps a folder on the local disks of two nodes. Install drbd-utils on both.",
    options: &[
        long_value("addfolder", "NAME", NOTHING, "replicate a folder of a service between two nodes")
            .then("OPTIONS")
            .about(
                "The present files are copied while the service runs. A folder that has lost its service is \
                 attached with the files that it has.",
            )
            .keys(Keys::Only(&[ADDFOLDER, &[ACCEPT]]))
            .examples(&["web mountpoint=/var/www size=20G"]),
        long_value("growfolder", "NAME", NOTHING, "enlarge a replicated folder")
            .then("SIZE")
            .about("SIZE is the new size. The folder stays in use.")
            .examples(&["web 40G"]),
        long_value("rmfolder", "NAME", NOTHING, "end the replication of a folder; one node keeps the files")
            .then("[OPTIONS]")
            .about("The service then runs only there.")
            .keys(Keys::Only(&[RMFOLDER]))
            .examples(&["web"]),
        long_value("adddrbd", "NAME", NOTHING, "create a DRBD resource and add it to a service")
            .then("OPTIONS")
            .about("Unlike --addfolder, it takes whole disks and copies no files.")
            .keys(Keys::Only(&[ADDDRBD, &[ACCEPT]]))
            .examples(&["data disks=node1/DISK,node2/DISK mountpoint=/srv/data service=web"]),
        long_value("resolvedrbd", "NAME", NOTHING, "resolve a split brain of a DRBD resource")
            .then("OPTIONS")
            .keys(Keys::Only(&[RESOLVEDRBD]))
            .examples(&["data discard=node2 confirm=node2"]),
    ],
};

pub(super) const STORAGE: Topic = Topic {
    name: "storage",
    title: "Shared disks",
    about: "A DISK is an ID from --lsstorage.",
    options: &[
        long("lsstorage", "list disks, volumes and iSCSI sessions of all nodes")
            .about("It also lists lockspaces, DRBD resources, and folders that no service uses."),
        long_value("loginiscsi", "SERVER", NOTHING, "list iSCSI targets, or log in to one on all nodes")
            .then("[TARGET [user=NAME]]")
            .about(
                "The nodes also log in at boot. With a user, ccs asks for the CHAP password, or reads it from its \
                 input.",
            )
            .examples(&["192.0.2.5 iqn.2026-01.com.example:data"]),
        long_value("addvolume", "DISK", NOTHING, "create a volume on a shared disk and add it to a service")
            .then("OPTIONS")
            .about("For ext4 and xfs, the files at the mount point are copied from the node that runs the service.")
            .keys(Keys::Only(&[ADDVOLUME, &[ACCEPT]]))
            .examples(&["DISK group=web mountpoint=/var/www service=web"]),
        long_value("growvolume", "GROUP/VOLUME", NOTHING, "enlarge a volume and its file system")
            .then("SIZE")
            .about("SIZE is added to the present size. The service keeps running.")
            .examples(&["web/data 20G"]),
        long_value("sharevolume", "GROUP/VOLUME", NOTHING, "prepare a GFS2 file system for nodes that were added")
            .about("It adds journals, and mounts the file system there if the other nodes mount it.")
            .examples(&["web/data"]),
        long_value("convertgroup", "GROUP", NOTHING, "convert a clustered volume group of RHEL 6")
            .then("OPTIONS")
            .about("Its data is kept.")
            .keys(Keys::Only(&[CONVERTGROUP]))
            .examples(&["web access=exclusive confirm=web"]),
    ],
};

const ADDFOLDER: &[Key] = &[
    key("mountpoint", "DIR", "The folder.").required(),
    key("size", "SIZE", "Such as 500M or 20G.").required(),
    key("service", "SERVICE", "It uses the folder.").by_default("the one with the name of the folder"),
    key("nodes", "NODE,...", "The two nodes that get a replica.").by_default("those that can run the service"),
    key("source", "NODE", "Its files are copied.").by_default("the owner, else the node with the most files"),
    SPACE,
    key("erase", "DISK,...", "Erase these disks although they contain data."),
];

const RMFOLDER: &[Key] = &[key(
    "discard",
    "NAME",
    "Repeat the name to delete a folder that no service uses, without copying its files first.",
)];

const ADDDRBD: &[Key] = &[
    key("disks", "NODE/DISK,...", "Two local disks from --lsstorage.").required(),
    key("mountpoint", "DIR", "Of the new file system.").required(),
    key("service", "SERVICE", "It mounts the file system.").required(),
    key("fstype", "ext4|xfs", "The file system.").by_default("ext4"),
    key("erase", "DISK,...", "Erase these disks although they contain data."),
];

const RESOLVEDRBD: &[Key] = &[
    key("discard", "NODE", "The node whose changes are lost.").required(),
    key("confirm", "NODE", "The same name again.").required(),
];

const ADDVOLUME: &[Key] = &[
    key("group", "NAME", "The volume group.").required(),
    key("mountpoint", "DIR", "Of the new file system.").required(),
    key("service", "SERVICE", "It mounts the file system. Only gfs2 needs none: every node then mounts it."),
    key("volume", "NAME", "The logical volume.").by_default("data"),
    key("size", "SIZE", "Such as 20G.").by_default("the whole disk"),
    key("fstype", "ext4|xfs|gfs2", "The file system.").by_default("ext4"),
    key("mmp", "1|0", "Let ext4 refuse a second mount.").by_default("0"),
    key("erase", "DISK", "Erase this disk although it contains data."),
];

const CONVERTGROUP: &[Key] = &[
    key("access", "shared|exclusive", "Use shared for GFS2, exclusive for one node at a time.").required(),
    key("confirm", "GROUP", "Its name again: the old cluster has stopped.").required(),
];
