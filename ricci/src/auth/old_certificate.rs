//! X.509 version 1 client certificates. The RHEL 6 tools generate them (`openssl req -x509` with no extensions
//! configured), but the TLS library supports only version 3.
//!
//! Used by `tls` when the library rejects the version. Verifies only that the client has the key. As for all clients,
//! the certificate's fingerprint determines the identity.

use rustls::SignatureScheme;
use rustls::crypto::WebPkiSupportedAlgorithms;

const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
const SEQUENCE: u8 = 0x30;

/// Whether the signature was made with the key of this version 1 certificate.
pub(super) fn is_signed(
    algorithms: &WebPkiSupportedAlgorithms,
    certificate: &[u8],
    message: &[u8],
    (scheme, signature): (SignatureScheme, &[u8]),
) -> bool {
    let Some((algorithm, key)) = public_key(certificate) else { return false };
    let fitting = algorithms.mapping.iter().filter(|(known, _)| *known == scheme).flat_map(|(_, fitting)| *fitting);
    let mut fitting = fitting.filter(|one| one.public_key_alg_id().as_ref() == algorithm);
    fitting.any(|one| one.verify_signature(key, message, signature).is_ok())
}

/// Algorithm and bits of the public key. `None`: the certificate is damaged, or has a version field and is not version
/// 1.
fn public_key(certificate: &[u8]) -> Option<(&[u8], &[u8])> {
    let (certificate, _) = take(certificate, SEQUENCE)?;
    let (content, _) = take(certificate, SEQUENCE)?;
    let (_serial, mut rest) = take(content, INTEGER)?;
    // Signature algorithm, issuer, validity, subject.
    for _ in 0..4 {
        (_, rest) = take(rest, SEQUENCE)?;
    }
    let (key, _) = take(rest, SEQUENCE)?;
    let (algorithm, bits) = take(key, SEQUENCE)?;
    let (bits, _) = take(bits, BIT_STRING)?;
    // The first byte is the number of unused bits in the last byte.
    Some((algorithm, bits.strip_prefix(&[0])?))
}

/// The content of the first element, which must have this tag, and what follows it.
fn take(bytes: &[u8], tag: u8) -> Option<(&[u8], &[u8])> {
    let (&[found, first], rest) = bytes.split_first_chunk::<2>()?;
    let (length, rest) = match first {
        0..=0x7f => (usize::from(first), rest),
        0x81..=0x83 => {
            let (length, rest) = rest.split_at_checked(usize::from(first - 0x80))?;
            (length.iter().fold(0, |length, byte| (length << 8) | usize::from(*byte)), rest)
        }
        _ => return None,
    };
    rest.split_at_checked(length).filter(|_| found == tag)
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::CertificateDer;
    use rustls::pki_types::pem::PemObject as _;

    use super::*;

    const CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----
MIIBFzCBvwIUJn/NbEzqngAnZ7bZZFAFKeqpU/YwCgYIKoZIzj0EAwIwDjEMMAoG
A1UEAwwDY2NzMCAXDTI2MTIxOTE4MTE0N1oYDzIxMjYxMTI1MTgxMTQ3WjAOMQww
CgYDVQQDDANjY3MwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAAQzqEAJ6brNXnO9
2tfRdFrxh2Uo/uTbOcb1rE2K4WbALpRc7fGM/cSPq5r9UyzmQitHAzUAdl1OmZwE
GJPx2F9zMAoGCCqGSM49BAMCA0cAMEQCIDroZEozv/kiJGZnenQJhZnxggdq2Adx
j5Ouvvy/0Q1ZAiAtO6Z9+7sHR4TwnRIC53iyAVGnGs9L93E9j5+EMHSkqQ==
-----END CERTIFICATE-----";
    /// Signature of `hello`, made by openssl with the key of the certificate.
    const SIGNATURE: &str = "30460221009fe94db05057d5cf5862e38a18c7bcc6e99cef95c18c10a743b882b7109ff3f20221009e348d976f37115d0720551b30e7347f540c477fa9162155ed7178c6f0c465a2";

    #[test]
    fn signature_of_version_1_certificate_is_verified() {
        let certificate = CertificateDer::from_pem_slice(CERTIFICATE.as_bytes()).unwrap();
        let signature: Vec<u8> =
            (0..SIGNATURE.len()).step_by(2).map(|at| u8::from_str_radix(&SIGNATURE[at..at + 2], 16).unwrap()).collect();
        let algorithms = pinning::provider().signature_verification_algorithms;
        let says = |message: &[u8], scheme| is_signed(&algorithms, &certificate, message, (scheme, &signature));
        assert!(says(b"hello", SignatureScheme::ECDSA_NISTP256_SHA256));
        assert!(!says(b"hallo", SignatureScheme::ECDSA_NISTP256_SHA256));
        assert!(!says(b"hello", SignatureScheme::RSA_PKCS1_SHA256));
        for length in 0..certificate.len() {
            assert!(!is_signed(
                &algorithms,
                &certificate[..length],
                b"hello",
                (SignatureScheme::ECDSA_NISTP256_SHA256, &signature)
            ));
        }
    }
}
