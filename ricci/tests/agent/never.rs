//! A pipe without a writer: readers hang until the test ends.

use std::fs::OpenOptions;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::process::Command;

/// The pipe. On drop, blocked readers get end of file.
pub(crate) struct BlockingPipe(PathBuf);

impl BlockingPipe {
    pub(crate) fn at(path: PathBuf) -> Self {
        assert!(Command::new("mkfifo").arg(&path).status().unwrap().success());
        Self(path)
    }
}

impl Drop for BlockingPipe {
    fn drop(&mut self) {
        let nonblock = i32::try_from(rustix::fs::OFlags::NONBLOCK.bits()).unwrap();
        // Fails if there is no reader.
        drop(OpenOptions::new().write(true).custom_flags(nonblock).open(&self.0));
    }
}
