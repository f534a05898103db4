//! `--setfencedev`. It must work while a node is down, because that node may wait for the device.

use model::agents::fence_names::is_same_argument;
use model::conf::edit::AttributeChanges;
use model::conf::secrets::sealed::{self, SecretLocation};
use model::conf::{Document, Edit, ElementId, apply};
use model::ids::ConfVersion;

use super::secrets;
use crate::ccs::command_line::options::{Options, attributes};
use crate::ccs::conf::{edit, fence_secrets};
use crate::ccs::connection::remote::ask_password;
use crate::ccs::fault::{CcsError, warn};

pub(in crate::ccs) fn set(options: &Options) -> Result<String, CcsError> {
    let [names, rest @ ..] = &options.words[..] else { return Err(options.misused()) };
    let mut target = crate::ccs::target(options)?;
    let source = target.read()?;
    let (before, findings) = Document::parse(&source.text);
    if let Some(finding) = findings.first() {
        return Err(CcsError::new(format!("invalid cluster.conf: line {}: {}", finding.place.line, finding.text)));
    }
    let devices = names.split(',').map(|name| find(&before, name.trim())).collect::<Result<Vec<_>, _>>()?;
    let given = if rest.is_empty() { vec![("password".to_owned(), new_password(names)?)] } else { attributes(rest)? };
    let mut document = before.clone();
    for device in &devices {
        change(&mut document, *device, &given)?;
    }
    let was_secret = |found: &SecretLocation| {
        let former = before.attribute(found.element, &found.attribute);
        devices.contains(&found.element) && former.and_then(sealed::referred).is_some()
    };
    let secrets = Vec::from_iter(fence_secrets::plain(target.host(), &document).into_iter().filter(was_secret));
    let version = ConfVersion(edit::version(&before)?.0.saturating_add(1));
    apply(&mut document, &Edit::SetVersion { version })?;
    secrets::write_sealed(options, (&mut target, &source), document, secrets)?;
    Ok(String::new())
}

fn find(document: &Document, name: &str) -> Result<ElementId, CcsError> {
    edit::find_device(document, name)
        .ok_or_else(|| CcsError::new(format!("there is no fence device '{name}'; list them with --lsfencedev")))
}

fn new_password(devices: &str) -> Result<String, CcsError> {
    let password = ask_password(&format!("new {devices}")).ok().filter(|password| sealed::is_value(password));
    password.ok_or_else(|| CcsError::usage("the password is missing; type it, or add password="))
}

/// An option keeps the spelling that the device has, such as `passwd`. An empty value removes it.
fn change(document: &mut Document, device: ElementId, given: &[(String, String)]) -> Result<(), CcsError> {
    let name = document.attribute(device, "name").unwrap_or_default().to_owned();
    let spelling = |element, option: &str| {
        document.attributes(element).iter().map(|(own, _)| own.clone()).find(|own| is_same_argument(own, option))
    };
    let mut uses = document.select("/cluster/clusternodes/clusternode/fence/method/device");
    uses.retain(|instance| document.attribute(*instance, "name") == Some(&name));
    let mut attributes = AttributeChanges::new();
    for (option, value) in given {
        if option != "name" && uses.iter().any(|instance| spelling(*instance, option).is_some()) {
            warn(format!(
                "a fence method has its own {option} for {name}, which overrides this one; change it with \
                 --rmfenceinst and --addfenceinst"
            ));
        }
        let value = Some(value.clone()).filter(|value| !value.is_empty());
        attributes.insert(spelling(device, option).unwrap_or_else(|| option.clone()), value);
    }
    Ok(apply(document, &Edit::SetFenceDevice { name, attributes })?)
}
