//! Locks a mutex whose data stays consistent after a panic.

use std::sync::{Mutex, MutexGuard, PoisonError};

pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Nothing panics while it holds one of these locks; and if it did, the data would still be consistent.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
