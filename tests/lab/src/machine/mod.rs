//! What a lab uses of the machine on which it runs: cgroups, network namespaces, processes, disks and folders.

pub(crate) mod cgroup;
pub(crate) mod disk;
pub(crate) mod netns;
pub(crate) mod process;
pub(crate) mod sweep;
