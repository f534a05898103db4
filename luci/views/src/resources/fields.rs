//! Labels and widgets of resource attributes, and the fields for failure handling.

use std::borrow::Cow;

use model::agents::kinds::Attribute;
use model::conf::edit::Attributes;
use model::conf::elements::Values;
use model::conf::services::overlap;

use crate::components::fields::{Field, Widget, field};

/// Labels of attributes whose name alone is not clear enough.
const LABELS: &[(&str, &str)] = &[
    ("address", "IP address"),
    ("monitor_link", "Monitor link"),
    ("sleeptime", "Wait after removing the address (seconds)"),
    ("prefer_interface", "Preferred interface"),
    ("disable_rdisc", "Disable updates to static routes"),
    ("mountpoint", "Mount point"),
    ("directory", "Directory"),
    ("project", "Project"),
    ("files", "Compose files"),
    ("env_files", "Files with variables"),
    ("profiles", "Profiles"),
    ("skip", "Skipped services"),
    ("jobs", "Jobs after an update"),
    ("start_wait", "Time to become healthy"),
    ("needed", "Containers that clients need"),
    ("images", "Images"),
    ("former_images", "Former images"),
    ("updates", "Updates"),
    ("max_repairs", "Repairs"),
    ("store", "Directory for Docker volumes"),
    ("device", "Device"),
    ("fstype", "File system type"),
    ("options", "Mount options"),
    ("force_unmount", "Force unmount"),
    ("force_fsck", "Force fsck"),
    ("self_fence", "Self-fencing"),
    ("quick_status", "Use quick status checks"),
    ("nfslock", "Use NFS lock workarounds"),
    ("file", "Full path to script"),
    ("config", "ldirectord.cf"),
    ("page", "Fallback page"),
    ("unit", "Systemd unit"),
    ("provider", "OCF provider"),
    ("type", "OCF agent"),
    ("server_root", "Server root"),
    ("config_file", "Configuration file"),
    ("datadir", "Data directory"),
    ("httpd_options", "httpd options"),
    ("httpd", "Path to httpd"),
    ("shutdown_wait", "Shutdown wait (seconds)"),
    ("startup_wait", "Startup wait (seconds)"),
    ("host", "NFS/CIFS server"),
    ("export", "Export path"),
    ("vg_name", "Volume group name"),
    ("wait_until_listening", "Wait until it accepts connections"),
    ("lv_name", "Logical volume name"),
    ("listen_address", "Listen address"),
    ("target", "Clients"),
    ("name", "Name"),
    ("source", "Directory"),
    ("nfspath", "NFS state directory"),
    ("path", "Path"),
    ("fsid", "File system ID"),
    ("db_passwd", "Password"),
    ("xmlfile", "Definition file"),
];

/// Whether an attribute has a built-in label; such attributes are shown first.
pub(super) fn has_label(name: &str) -> bool {
    LABELS.iter().any(|(attribute, _)| *attribute == name)
}

/// The field of an attribute. Help, example and widget come from the table of resource types.
pub(crate) fn resource_field(row: &Attribute, attributes: &Attributes, required: bool) -> Field {
    let plain = field(&[], row.name, attributes, required);
    let label = LABELS.iter().find(|(attribute, _)| *attribute == row.name).map(|(_, label)| (*label).to_owned());
    let widget = match row.values {
        _ if plain.widget == Widget::Secret => Widget::Secret,
        Values::Switch | Values::OnOff(..) => Widget::Switch,
        Values::Number { .. } => Widget::Number,
        Values::Words(_) => Widget::Options,
        Values::Lines => Widget::Lines,
        _ => Widget::Text,
    };
    let mut choices = Vec::new();
    if let Values::Words(words) = row.values {
        choices.push((String::new(), "default".into()));
        // Keep a value that is not in the table; otherwise saving the form would remove it.
        let other = Some(plain.value.as_str()).filter(|value| !value.is_empty() && !words.contains(value));
        choices.extend(words.iter().copied().chain(other).map(|word| (word.to_owned(), word.into())));
    }
    Field {
        label_lang: if label.is_some() { None } else { plain.label_lang },
        label: label.unwrap_or(plain.label),
        help: row.effect.into(),
        placeholder: row.example.into(),
        widget,
        choices,
        ..plain
    }
}

/// Attributes for failures and planned moves, which have their own part of the form.
pub const ISOLATION: &[&str] = &[
    "__independent_subtree",
    "__max_restarts",
    "__restart_expire_time",
    "__max_failures",
    "__failure_expire_time",
    "__enforce_timeouts",
    "__overlap",
];

/// The option that has the same effect as a value in cluster.conf.
fn isolation_value<'v>(name: &str, value: &'v str) -> &'v str {
    match (name, value.trim().to_ascii_lowercase().as_str()) {
        ("__independent_subtree", "0") => "",
        // Only 0 and no turn the timeouts off.
        ("__independent_subtree", "yes") | ("__enforce_timeouts", "off" | "false") => "1",
        ("__independent_subtree", "non-critical") => "2",
        _ => value,
    }
}

/// Fields for failures and planned moves of a resource in a tree.
pub fn isolation_fields(kind: &str, attributes: &Attributes) -> Vec<Field> {
    let make = |name: &str, label: &str, help: &'static str, widget| Field {
        name: name.to_owned(),
        label: label.to_owned(),
        help: Cow::Borrowed(help),
        unit: if name.ends_with("_time") { "s" } else { "" },
        widget,
        value: attributes.get(name).map(|value| isolation_value(name, value).to_owned()).unwrap_or_default(),
        ..Field::default()
    };
    let mut fields = vec![
        make(
            "__independent_subtree",
            "On failure",
            "",
            Widget::Choice(&[
                ("", "recover the whole service"),
                ("1", "restart only this resource and its children"),
                ("2", "stop only this resource and its children (non-critical)"),
            ]),
        ),
        make("__max_restarts", "Maximum restarts", "", Widget::Number),
        make("__restart_expire_time", "Forget restarts after", "", Widget::Text),
        make(
            "__max_failures",
            "Maximum failures",
            "Number of consecutive failed status checks to tolerate.",
            Widget::Number,
        ),
        make("__failure_expire_time", "Forget failures after", "", Widget::Text),
        make(
            "__enforce_timeouts",
            "Enforce timeouts",
            "If this is turned off, resource agents can run without a time limit.",
            Widget::Switch,
        ),
    ];
    if overlap::can_kind_overlap(kind) {
        fields.push(make(
            "__overlap",
            "When the service moves",
            "Choose “start on the new node first” only for a resource that can safely run on several nodes at \
                 once, such as a web server with local files.",
            Widget::Choice(&[
                ("", "stop, then start on the new node"),
                ("move", "start on the new node first, then stop"),
                ("always", "keep it running on all nodes of the failover domain"),
            ]),
        ));
    }
    fields
}
