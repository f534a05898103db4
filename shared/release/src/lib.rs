//! The version that every program prints and reports. It is a separate crate so that a new commit does not rebuild the
//! engine or the libraries.
// SPDX-License-Identifier: MIT OR Apache-2.0

/// Release and build as one word: `0.3.0+20775b6e`. The build is the commit; it is `dev` in builds for tests, and
/// `unknown` for a source tree without that information.
pub const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), "+", env!("BUILD"));
