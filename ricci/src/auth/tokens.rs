//! One-time tokens for pairing. `ricci token` creates a token and a running `ricci serve` consumes it. Each is a file
//! in the state folder, named by the token's hash, so the two processes share nothing else. Deleting the file consumes
//! the token, so only one client can succeed. The token itself is never stored.

use std::fs;
use std::path::PathBuf;

use machine::atomic_files::{self, FileError};
use node::fingerprint::sha256_hex;

/// Long enough to carry the token from a terminal to a browser elsewhere.
pub(crate) const LIFE_MS: u64 = 15 * 60 * 1000;

/// The token alphabet, without easily confused letters (I L O U).
const DIGITS: &[u8; 32] = b"0123456789ABCDEFGHJKMNPQRSTVWXYZ";

/// 16 digits of 5 bits: 80 bits, far beyond what rate-limited guessing reaches in 15 minutes.
const LENGTH: usize = 16;

/// The folder of tokens.
#[derive(Debug)]
pub(crate) struct Tokens {
    folder: PathBuf,
}

impl Tokens {
    /// Uses `folder`, which is created with the first token.
    pub(crate) fn new(folder: PathBuf) -> Self {
        Self { folder }
    }

    /// Creates a token from 16 random bytes and stores its hash; deletes expired tokens.
    pub(crate) fn create(&self, random: &[u8; LENGTH], now_ms: u64) -> Result<String, FileError> {
        atomic_files::create_folder(&self.folder, 0o700)?;
        self.sweep(now_ms);
        let token: String = random.iter().map(|byte| char::from(DIGITS[usize::from(byte & 31)])).collect();
        let expires = now_ms.saturating_add(LIFE_MS).to_string();
        atomic_files::write_atomic(&self.path(&token), expires.as_bytes(), 0o600)?;
        let groups: Vec<&str> = (0..LENGTH).step_by(4).filter_map(|at| token.get(at..at + 4)).collect();
        Ok(groups.join("-"))
    }

    /// Consumes a token. Returns false if it is unknown, used or expired.
    pub(crate) fn take(&self, token: &str, now_ms: u64) -> Result<bool, FileError> {
        let plain: String = token.chars().filter(char::is_ascii_alphanumeric).collect();
        if plain.len() != LENGTH {
            return Ok(false);
        }
        let path = self.path(&plain.to_ascii_uppercase());
        let Some(bytes) = atomic_files::read(&path)? else { return Ok(false) };
        let in_time = expiry(&bytes).is_some_and(|expires| now_ms < expires);
        Ok(atomic_files::remove(&path)? && in_time)
    }

    fn path(&self, token: &str) -> PathBuf {
        self.folder.join(sha256_hex(token.as_bytes()))
    }

    fn sweep(&self, now_ms: u64) {
        let Ok(entries) = fs::read_dir(&self.folder) else { return };
        for path in entries.flatten().map(|entry| entry.path()) {
            let expired = fs::read(&path).is_ok_and(|bytes| expiry(&bytes).is_none_or(|expires| expires <= now_ms));
            if expired {
                // An expired token is rejected even if its file cannot be removed.
                let _ = fs::remove_file(&path);
            }
        }
    }
}

fn expiry(bytes: &[u8]) -> Option<u64> {
    std::str::from_utf8(bytes).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_works_once_and_in_any_spelling() {
        let folder = tempfile::tempdir().unwrap();
        let tokens = Tokens::new(folder.path().join("tokens"));
        let token = tokens.create(&[7; LENGTH], 1000).unwrap();
        assert_eq!(token, "7777-7777-7777-7777");
        assert!(!tokens.take("7777-7777-7777-7778", 1001).unwrap());
        assert!(tokens.take(" 7777 7777-77777777\n", 1001).unwrap());
        assert!(!tokens.take(&token, 1002).unwrap());
    }

    #[test]
    fn token_expires_after_fifteen_minutes() {
        let folder = tempfile::tempdir().unwrap();
        let tokens = Tokens::new(folder.path().to_owned());
        let token = tokens.create(&[9; LENGTH], 1000).unwrap();
        assert!(!tokens.take(&token, 1000 + LIFE_MS).unwrap());
    }

    #[test]
    fn the_token_itself_is_not_on_disk() {
        let folder = tempfile::tempdir().unwrap();
        let tokens = Tokens::new(folder.path().to_owned());
        let token = tokens.create(&[3; LENGTH], 1000).unwrap();
        let names: Vec<_> = fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(names.len(), 1);
        assert!(!names[0].to_string_lossy().contains(&token.replace('-', "")));
    }
}
