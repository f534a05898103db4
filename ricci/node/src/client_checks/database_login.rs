//! The proofs of a password that PostgreSQL and MySQL ask for.

use std::sync::{Mutex, PoisonError};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit as _, Mac as _};
use machine::atomic_files::off_loop;
use md5::Md5;
use sha1::Sha1;
use sha2::{Digest as _, Sha256};

/// PostgreSQL uses 4,096. Many more would occupy a processor.
const ITERATIONS_MAX: u32 = 1_000_000;

/// Password, salt and iterations.
type SaltInput = (String, Vec<u8>, u32);

/// The last salted password of a check. Computing it costs as much as a hundred requests.
#[derive(Default)]
pub struct SaltedPassword(Mutex<Option<(SaltInput, Vec<u8>)>>);

impl SaltedPassword {
    async fn of(&self, ingredients: SaltInput) -> Vec<u8> {
        let kept = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if let Some((_, salted)) = kept.filter(|(known, _)| *known == ingredients) {
            return salted;
        }
        let (password, salt, iterations) = ingredients.clone();
        let salted = off_loop(move || {
            let mut last = mac(password.as_bytes(), &[&salt[..], &[0, 0, 0, 1]].concat());
            let mut sum = last.clone();
            for _ in 1..iterations {
                last = mac(password.as_bytes(), &last);
                sum = xor(&sum, &last);
            }
            sum
        })
        .await;
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some((ingredients, salted.clone()));
        salted
    }

    /// The last message of a client in SCRAM-SHA-256 (RFC 5802). `first` is its first message without the header, and
    /// ends with the nonce. `None` if the challenge is invalid.
    pub(super) async fn scram(&self, password: &str, first: &str, challenge: &str) -> Option<String> {
        let field = |name: &str| challenge.split(',').find_map(|field| field.strip_prefix(name));
        let (_, own_nonce) = first.rsplit_once("r=")?;
        let nonce = field("r=").filter(|nonce| nonce.starts_with(own_nonce))?;
        let iterations = field("i=")?.parse().ok().filter(|count| (1..=ITERATIONS_MAX).contains(count))?;
        let salt = STANDARD.decode(field("s=")?).ok()?;
        let key = mac(&self.of((password.to_owned(), salt, iterations)).await, b"Client Key");
        let last = format!("c=biws,r={nonce}");
        let signature = mac(&Sha256::digest(&key), format!("{first},{challenge},{last}").as_bytes());
        Some(format!("{last},p={}", STANDARD.encode(xor(&key, &signature))))
    }
}

fn mac(key: &[u8], message: &[u8]) -> Vec<u8> {
    // HMAC accepts keys of any length.
    let mac = Hmac::<Sha256>::new_from_slice(key).map(|mac| mac.chain_update(message).finalize());
    mac.map(|mac| mac.into_bytes().to_vec()).unwrap_or_default()
}

fn xor(left: &[u8], right: &[u8]) -> Vec<u8> {
    left.iter().zip(right).map(|(left, right)| left ^ right).collect()
}

/// PostgreSQL's method `md5`.
pub(super) fn postgresql_md5(user: &str, password: &str, salt: &[u8]) -> String {
    let hexadecimal = |bytes: &[u8]| Md5::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let stored = hexadecimal(format!("{password}{user}").as_bytes());
    format!("md5{}", hexadecimal(&[stored.as_bytes(), salt].concat()))
}

/// The answer to a MySQL authentication plugin. `None` for an unknown plugin.
pub(super) fn mysql(plugin: &[u8], password: &str, salt: &[u8]) -> Option<Vec<u8>> {
    match plugin {
        _ if password.is_empty() => Some(Vec::new()),
        b"mysql_native_password" => {
            let once = Sha1::digest(password);
            Some(xor(&once, &Sha1::new().chain_update(salt).chain_update(Sha1::digest(once)).finalize()))
        }
        b"caching_sha2_password" => {
            let once = Sha256::digest(password);
            Some(xor(&once, &Sha256::new().chain_update(Sha256::digest(once)).chain_update(salt).finalize()))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn scram_gives_the_proof_of_rfc_7677() {
        let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let challenge = format!("r={nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
        let salted = SaltedPassword::default();
        for password in ["wrong", "pencil", "pencil"] {
            let last = salted.scram(password, "n=user,r=rOprNGfwEbeRWgbNEkqO", &challenge).await.unwrap();
            let expected = format!("c=biws,r={nonce},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=");
            assert_eq!(last == expected, password == "pencil");
        }
    }
}
