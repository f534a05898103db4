//! The package that provides an optional program on each platform, for hints and forms. `packages` has the same for
//! agents. The table in docs/guides/install.md is tested against this one.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::packages::os_release_value;
use crate::ids::NodeName;
use crate::sentence;
use crate::sentence::Sentence;

/// Distributions that have the same programs in packages of the same names.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Platform {
    /// Debian and its derivatives.
    Debian,
    EnterpriseLinux9,
    /// 10 and later.
    EnterpriseLinux10,
    #[default]
    #[serde(other)]
    Unknown,
}

/// Where a platform has a program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    Package(&'static str),
    /// A package in the repository Resilient Storage.
    ResilientStorage(&'static str),
    None,
}

use Source::{Package, ResilientStorage};

const fn everywhere(package: &'static str) -> [Source; 3] {
    [Package(package); 3]
}

const fn renamed(debian: &'static str, enterprise: &'static str) -> [Source; 3] {
    [Package(debian), Package(enterprise), Package(enterprise)]
}

/// Each program on Debian, Enterprise Linux 9 and Enterprise Linux 10.
const PROGRAMS: &[(&str, [Source; 3])] = &[
    ("lvm", everywhere("lvm2")),
    ("mkfs.ext4", everywhere("e2fsprogs")),
    ("mkfs.xfs", everywhere("xfsprogs")),
    ("iscsiadm", renamed("open-iscsi", "iscsi-initiator-utils")),
    ("multipathd", renamed("multipath-tools", "device-mapper-multipath")),
    ("exportfs", renamed("nfs-kernel-server", "nfs-utils")),
    ("arping", renamed("iputils-arping", "iputils")),
    ("mkfs.gfs2", [Package("gfs2-utils"), ResilientStorage("gfs2-utils"), Source::None]),
    ("dlm_controld", [Package("dlm-controld"), ResilientStorage("dlm"), Source::None]),
    ("lvmlockd", everywhere("lvm2-lockd")),
    ("drbdadm", [Package("drbd-utils"), Source::None, Source::None]),
    ("sbd", everywhere("sbd")),
    ("fence_sbd", renamed("fence-agents", "fence-agents-sbd")),
    ("ldirectord", [Package("ldirectord"), Source::None, Source::None]),
];

impl Platform {
    /// From the text of `/etc/os-release`.
    pub fn from_os_release(text: &str) -> Self {
        let names = format!("{} {}", os_release_value(text, "ID"), os_release_value(text, "ID_LIKE"));
        let is_like = |name: &str| names.split(' ').any(|like| like == name);
        let major = os_release_value(text, "VERSION_ID").split('.').next().and_then(|major| major.parse::<u32>().ok());
        // Oracle Linux is like "fedora" only.
        match major.filter(|_| is_like("rhel") || is_like("ol")) {
            Some(10..) => Self::EnterpriseLinux10,
            Some(_) => Self::EnterpriseLinux9,
            None if is_like("debian") => Self::Debian,
            None => Self::Unknown,
        }
    }

    /// `None` if the platform or the program is unknown.
    fn source(self, program: &str) -> Option<Source> {
        let (_, [debian, nine, ten]) = PROGRAMS.iter().find(|(name, _)| *name == program)?;
        match self {
            Self::Debian => Some(*debian),
            Self::EnterpriseLinux9 => Some(*nine),
            Self::EnterpriseLinux10 => Some(*ten),
            Self::Unknown => None,
        }
    }

    /// Whether the platform is known to have no package with this program.
    pub fn lacks(self, program: &str) -> bool {
        self.source(program) == Some(Source::None)
    }

    /// How to get a program that is missing on a node.
    pub fn advice(self, program: &str, node: &NodeName) -> Sentence {
        match (self.source(program), Self::Debian.source(program)) {
            (Some(Package(package)), _) => sentence!("Install the package {package} on {node}.", package, node),
            (Some(ResilientStorage(package)), _) => sentence!(
                "Enable the Resilient Storage repository on {node}, and install the package {package}.",
                node,
                package
            ),
            (Some(Source::None), _) => sentence!(
                "The Linux distribution on {node} has no package that provides {program}. Use another feature \
                     or another distribution.",
                node,
                program
            ),
            (None, Some(Package(package))) => {
                sentence!("Install {program} on {node}; Debian's package is {package}.", program, node, package)
            }
            (None, _) => sentence!("Install {program} on {node}.", program, node),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn platform_comes_from_os_release() {
        for (text, expected) in [
            ("VERSION_ID=\"12\"\nID=debian\n", Platform::Debian),
            ("ID=ubuntu\nID_LIKE=debian\nVERSION_ID=\"24.04\"\n", Platform::Debian),
            ("ID=\"rocky\"\nID_LIKE=\"rhel centos fedora\"\nVERSION_ID=\"9.4\"\n", Platform::EnterpriseLinux9),
            ("ID=\"ol\"\nID_LIKE=\"fedora\"\nVERSION_ID=\"9.4\"\n", Platform::EnterpriseLinux9),
            ("ID=\"rhel\"\nID_LIKE=\"fedora\"\nVERSION_ID=\"10.0\"\n", Platform::EnterpriseLinux10),
            ("ID=fedora\nVERSION_ID=41\n", Platform::Unknown),
        ] {
            assert_eq!(Platform::from_os_release(text), expected, "{text}");
        }
    }

    #[test]
    fn advice_names_the_package_of_the_platform() {
        for (platform, expected) in [
            (Platform::Debian, "Install the package dlm-controld on a."),
            (Platform::EnterpriseLinux9, "Enable the Resilient Storage repository on a, and install the package dlm."),
            (Platform::EnterpriseLinux10, "The Linux distribution on a has no package that provides dlm_controld."),
            (Platform::Unknown, "Install dlm_controld on a; Debian's package is dlm-controld."),
        ] {
            let advice = platform.advice("dlm_controld", &"a".into()).text();
            assert!(advice.starts_with(expected), "{advice}");
        }
    }

    #[test]
    fn manual_has_a_row_for_each_program() {
        let manual = include_str!("../../../../docs/guides/install.md");
        for (program, sources) in PROGRAMS {
            let cells = sources.map(|source| match source {
                Package(package) => format!("`{package}`"),
                ResilientStorage(package) => format!("`{package}` (RS)"),
                Source::None => "none".to_owned(),
            });
            let row = format!("| {} |", cells.join(" | "));
            assert!(manual.contains(&row), "{program}: {row}");
        }
    }
}
