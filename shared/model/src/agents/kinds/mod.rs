//! The table of resource types: their names in cluster.conf, their attributes, and how each attribute is mapped
//! (rhel6.md#resource-types). A new type is a new row; code is needed only where several attributes combine into one
//! parameter.
//!
//! Read by `mapping`, by the view (primary attribute, inheritance), by the checks and by the forms.

mod table;

use super::mapping::is_true;
use crate::conf::elements::Values;

pub use table::KINDS;

/// For yes: 1, yes, on or true. For no: 0, no, off or false.
const YES_OR_NO: Values = Values::OnOff("1", "0");

/// One type of resource.
#[derive(Debug, Clone, Copy)]
pub struct ResourceKind {
    /// Element name.
    pub name: &'static str,
    /// Display name in the console.
    pub title: &'static str,
    pub runs: Runs,
    /// The attribute that names a resource of this type.
    pub primary: &'static str,
    /// The naming attribute to use when `primary` is absent.
    pub primary_instead: Option<&'static str>,
    pub attributes: &'static [Attribute],
    /// Parameters that are set unless an attribute overrides them.
    pub fixed: &'static [(&'static str, &'static str)],
    /// Parameters computed from several attributes, or from none.
    pub compose: &'static [Compose],
    /// Attributes that are not listed are parameters of the agent.
    pub free_attributes: bool,
    /// How many times one definition may be used (RHEL 6's `maxinstances`, rhel6.md#resource-types); 0 means unlimited.
    pub max_instances: u32,
    /// Checks beyond depth 0 that run unless cluster.conf turns them off, as depth and interval in milliseconds.
    pub deep_checks: &'static [(u32, u64)],
    /// A notable difference from RHEL 6; shown as a finding.
    pub note: Option<&'static str>,
}

impl ResourceKind {
    /// Looks up an attribute.
    pub fn attribute(&self, name: &str) -> Option<&'static Attribute> {
        self.attributes.iter().find(|attribute| attribute.name == name)
    }
}

/// How a type is run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Runs {
    Ocf {
        provider: &'static str,
        agent: &'static str,
    },
    /// Attributes `provider` and `type`.
    OcfByAttributes,
    /// Attribute `agent`: `ocf:PROVIDER:TYPE`.
    OcfByName,
    /// Attribute `file`.
    LsbByFile,
    /// Attribute `unit`.
    SystemdByUnit,
    Systemd {
        unit: &'static str,
    },
    /// Runs nothing itself; only groups its children.
    Grouping,
    /// Unsupported, with the reason.
    Not {
        reason: &'static str,
    },
}

/// One attribute of a type.
#[derive(Debug, Clone, Copy)]
pub struct Attribute {
    pub name: &'static str,
    pub required: bool,
    /// No two resources of the type may have the same value.
    pub unique: bool,
    pub inherits: Option<Inheritance>,
    pub becomes: AttributeMapping,
    pub values: Values,
    /// Full sentences; empty if the name and values are self-explanatory.
    pub effect: &'static str,
    /// An example value, as a user would enter it.
    pub example: &'static str,
    /// A change takes effect without a restart: the agent rereads it on every check or migration.
    pub reloads: bool,
}

/// Where an unset attribute is inherited from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Inheritance {
    /// The nearest ancestor of this type; `None`: the nearest ancestor that has the attribute.
    pub kind: Option<&'static str>,
    pub attribute: &'static str,
}

/// How an attribute maps to agent parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AttributeMapping {
    /// Passed unchanged as this parameter.
    Parameter(&'static str),
    /// Passed as this parameter, normalized to `true` or `false`.
    Truth(&'static str),
    /// Appended to this parameter as an option.
    OptionOf { parameter: &'static str, prefix: &'static str },
    /// Used by one of the type's `compose` steps or by the choice of the runner.
    Composed,
    /// Not needed at run time; accepted without a finding.
    Known,
    /// Had an effect in RHEL 6 but is now ignored, with the reason.
    Ignored(&'static str),
}

/// Parameters that need code rather than a table entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compose {
    /// `address="10.0.0.1/24"` → ip, cidr_netmask.
    AddressAndPrefix,
    /// `force_fsck` → run_fsck=force.
    FsckIfForced,
    /// `host`, `export`, `fstype` → device, fstype.
    RemoteExport,
    /// `server_root`, `config_file` → configfile.
    ConfigBelowServerRoot,
    /// `postmaster_options` → pgdata, start_opt.
    PostgresOptions,
    /// `path`, `nfspath` → nfs_shared_infodir.
    SharedNfsState,
    /// `fsid`, or one derived from `path` → fsid.
    ExportId,
    /// `xmlfile`, `path`, `name` → config; `hypervisor_uri`, or the one that `hypervisor` stands for → hypervisor.
    DomainFile,
    /// `migrate="pause"` → one more option of `migrate_options`.
    PausedMigration,
    /// Adds no parameter; refuses those that the agent of `<compose>` cannot read.
    CheckedApplication,
    /// The resource's name → this parameter.
    NameAs(&'static str),
}

const fn attribute(name: &'static str, becomes: AttributeMapping) -> Attribute {
    let values = match becomes {
        AttributeMapping::Truth(_) => YES_OR_NO,
        _ => Values::Text,
    };
    Attribute {
        name,
        required: false,
        unique: false,
        inherits: None,
        becomes,
        values,
        effect: "",
        example: "",
        reloads: false,
    }
}

impl Attribute {
    /// Whether a value is interpreted as the user would expect. An empty value is equivalent to a missing attribute.
    pub fn fits(&self, value: &str) -> bool {
        let word = value.trim().to_ascii_lowercase();
        match self.values {
            _ if word.is_empty() => true,
            Values::OnOff(..) => is_true(&word) || matches!(word.as_str(), "0" | "no" | "n" | "off" | "false"),
            values => values.fit(value),
        }
    }

    const fn holds(self, values: Values) -> Self {
        Self { values, ..self }
    }

    const fn path(self) -> Self {
        self.holds(Values::Path)
    }

    const fn yes_or_no(self) -> Self {
        self.holds(YES_OR_NO)
    }

    const fn effect(self, effect: &'static str) -> Self {
        Self { effect, ..self }
    }

    const fn example(self, example: &'static str) -> Self {
        Self { example, ..self }
    }

    const fn required(self) -> Self {
        Self { required: true, ..self }
    }

    const fn unique(self) -> Self {
        Self { unique: true, ..self }
    }

    const fn reloads(self) -> Self {
        Self { reloads: true, ..self }
    }

    const fn inherits(self, attribute: &'static str) -> Self {
        Self { inherits: Some(Inheritance { kind: None, attribute }), ..self }
    }

    const fn inherits_from(self, kind: &'static str, attribute: &'static str) -> Self {
        Self { inherits: Some(Inheritance { kind: Some(kind), attribute }), ..self }
    }
}
