//! Certificates of X.509 version 1, which `openssl x509 -req` makes without extensions. rustls reads only version 3.

use rustls::pki_types::CertificateDer;

const SEQUENCE: u8 = 0x30;
const INTEGER: u8 = 0x02;
const VERSION_3: [u8; 5] = [0xa0, 3, INTEGER, 1, 2];

/// The same certificate with the version 3. Its own signature no longer fits, so it serves only as a public key.
pub fn upgraded(certificate: &[u8]) -> Option<CertificateDer<'static>> {
    let (signed, signature) = split_sequence(split_sequence(certificate)?.0)?;
    // Version 1 begins with the serial number.
    if signed.first() != Some(&INTEGER) {
        return None;
    }
    let signed = sequence(&[&VERSION_3, signed].concat())?;
    sequence(&[&signed, signature].concat()).map(CertificateDer::from)
}

/// The content of the sequence at the start, and what follows it.
fn split_sequence(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    match bytes {
        [SEQUENCE, 0x82, high, low, rest @ ..] => rest.split_at_checked(u16::from_be_bytes([*high, *low]).into()),
        [SEQUENCE, 0x81, length, rest @ ..] | [SEQUENCE, length @ ..=0x7f, rest @ ..] => {
            rest.split_at_checked((*length).into())
        }
        _ => None,
    }
}

fn sequence(content: &[u8]) -> Option<Vec<u8>> {
    let head = match u16::try_from(content.len()).ok()?.to_be_bytes() {
        [0, length @ ..=0x7f] => vec![SEQUENCE, length],
        [0, length] => vec![SEQUENCE, 0x81, length],
        [high, low] => vec![SEQUENCE, 0x82, high, low],
    };
    Some([&head, content].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_is_added_at_every_length_and_a_cut_certificate_is_refused() {
        for length in 1..600 {
            let fields = vec![INTEGER; length];
            let with = |version: &[u8]| {
                let signed = sequence(&[version, &fields].concat()).unwrap();
                sequence(&[&signed[..], b"signature"].concat()).unwrap()
            };
            let (old, new) = (with(&[]), with(&VERSION_3));
            assert_eq!(upgraded(&old).as_deref(), Some(&new[..]));
            assert!(upgraded(&new).is_none() && (0..old.len()).all(|end| upgraded(&old[..end]).is_none()));
        }
    }
}
