//! How a virtual machine reaches libvirt on the next node if cluster.conf does not say it.

use std::path::Path;

/// libvirt's default transport is TLS, which needs this certificate.
const CLIENT_CERTIFICATE: &str = "etc/pki/libvirt/clientcert.pem";

/// SSH, as in RHEL 6, unless the agent's parameters or libvirt's certificates choose a transport. `root` is `/` except
/// in tests.
pub(crate) fn default_transport<'a>(
    mut parameters: impl Iterator<Item = (&'a str, &'a str)>,
    root: &Path,
) -> Option<&'static str> {
    let is_chosen = parameters.any(|(name, value)| match name {
        "migration_transport" | "remoteuri" => !value.is_empty(),
        "hypervisor" => {
            value.split(':').next().is_some_and(|scheme| scheme.contains('+')) || value.contains("pkipath=")
        }
        _ => false,
    });
    (!is_chosen && !root.join(CLIENT_CERTIFICATE).exists()).then_some("ssh")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ssh_is_used_unless_a_transport_or_a_certificate_is_configured() {
        let root = tempfile::tempdir().unwrap();
        let transport = |parameter| default_transport([parameter].into_iter(), root.path());
        assert_eq!(transport(("hypervisor", "qemu:///system")), Some("ssh"));
        for chosen in
            [("migration_transport", "tcp"), ("remoteuri", "qemu://%n/system"), ("hypervisor", "qemu+tls:///system")]
        {
            assert_eq!(transport(chosen), None, "{chosen:?}");
        }
        let certificate = root.path().join(CLIENT_CERTIFICATE);
        std::fs::create_dir_all(certificate.parent().unwrap()).unwrap();
        std::fs::write(certificate, "").unwrap();
        assert_eq!(transport(("config", "/etc/libvirt/qemu/guest.xml")), None);
    }
}
