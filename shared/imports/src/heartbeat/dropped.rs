//! Reports the arguments and parameters that the import leaves out.

use model::sentence;

use crate::report::{Report, SourceLocation, short};

/// Reports positional values that have no place in cluster.conf, if there are any.
pub(super) fn report_dropped(name: &str, values: &[impl AsRef<str>], place: SourceLocation, report: &mut Report) {
    let values: Vec<&str> = values.iter().map(AsRef::as_ref).filter(|value| !value.is_empty()).collect();
    if !values.is_empty() {
        let text =
            sentence!("{name} has values that are not imported: {values}", name, values = short(&values.join(" ")));
        report.warning(
            place,
            "argument-dropped",
            text,
            "check whether you still need the values that are not imported",
        );
    }
}

/// Reports named parameters that have no place in cluster.conf, if there are any. Their values can be secret.
pub(super) fn report_dropped_parameters(name: &str, names: &[&str], place: SourceLocation, report: &mut Report) {
    if !names.is_empty() {
        let text = sentence!(
            "these parameters of {name} are not imported: {names}",
            name = short(name),
            names = names.iter().take(20).map(|name| short(name)).collect::<Vec<_>>().join(", ")
        );
        report.warning(
            place,
            "argument-dropped",
            text,
            "check whether you still need the values that are not imported",
        );
    }
}
