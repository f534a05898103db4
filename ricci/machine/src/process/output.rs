//! Keeps part of a child process's output, without blocking the process and with limited memory.
//!
//! Used for every run. Agents can leave processes that still hold the pipe (IPaddr2's send_arp, a daemon
//! of an init script). The pipe is then read and its data discarded until it closes, because a closed pipe would kill
//! these processes with SIGPIPE.

use std::io::{ErrorKind, PipeWriter};
use std::os::fd::{AsFd, OwnedFd};

use rustix::io::Errno;
use tokio::net::unix::pipe;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinHandle;

/// Maximum size of the end of a log.
const OUTPUT_KEPT_BYTES: usize = 64 * 1024;
/// Maximum size of an answer; the longest metadata of Debian's agents has 60 KiB.
const ANSWER_KEPT_BYTES: usize = 512 * 1024;

/// Maximum pipes kept open after their run for leftover processes. Each costs one descriptor; beyond this number a pipe
/// is closed instead.
const LEFT_OPEN_MAX: usize = 256;

static LEFT_OPEN: Semaphore = Semaphore::const_new(LEFT_OPEN_MAX);

/// Which part of a long output is kept.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum CaptureMode {
    /// The beginning, unchanged.
    Answer,
    /// The last whole lines.
    #[default]
    Log,
}

/// The kept bytes of a stream.
#[derive(Debug, Default)]
struct OutputBuffer {
    keep: CaptureMode,
    bytes: Vec<u8>,
    cut: bool,
}

impl OutputBuffer {
    fn push(&mut self, more: &[u8]) {
        self.bytes.extend_from_slice(more);
        match self.keep {
            CaptureMode::Answer => self.bytes.truncate(ANSWER_KEPT_BYTES),
            // Compact only at twice the limit, so that each byte is moved at most once.
            CaptureMode::Log if self.bytes.len() > 2 * OUTPUT_KEPT_BYTES => self.cut_to_size(),
            CaptureMode::Log => {}
        }
    }

    fn cut_to_size(&mut self) {
        if self.bytes.len() > OUTPUT_KEPT_BYTES {
            self.bytes.drain(..self.bytes.len() - OUTPUT_KEPT_BYTES);
            self.cut = true;
        }
    }

    /// Converts to text. After truncation the first line is dropped: half a line is no use, and half a password could
    /// not be recognised and masked.
    fn into_text(mut self) -> String {
        if self.keep == CaptureMode::Answer {
            return String::from_utf8_lossy(&self.bytes).into_owned();
        }
        self.cut_to_size();
        let whole = String::from_utf8_lossy(&self.bytes);
        let text = if self.cut { whole.split_once('\n').map_or("", |(_, rest)| rest) } else { &whole };
        text.trim_end().to_owned()
    }
}

/// Reads the output of one child in the background.
#[derive(Debug)]
pub(super) struct Collector {
    ended: Option<oneshot::Sender<()>>,
    text: oneshot::Receiver<String>,
    task: JoinHandle<()>,
}

impl Collector {
    /// Starts reading a new pipe, and returns its write end for the child.
    pub(super) fn start(keep: CaptureMode) -> std::io::Result<(Self, PipeWriter)> {
        let (reader, writer) = std::io::pipe()?;
        let receiver = pipe::Receiver::from_owned_fd(OwnedFd::from(reader))?;
        let (ended, on_end) = oneshot::channel();
        let (give, text) = oneshot::channel();
        let task = tokio::spawn(collect(receiver, keep, on_end, give));
        Ok((Self { ended: Some(ended), text, task }, writer))
    }

    /// The kept output so far. Called after the child exits; does not wait for other processes that hold the
    /// pipe.
    pub(super) async fn finish(mut self) -> String {
        if let Some(ended) = self.ended.take() {
            // If the pipe has closed, the task has already exited and its text is ready.
            let _ = ended.send(());
        }
        let text = (&mut self.text).await.unwrap_or_default();
        // The task continues to discard the output of leftover processes until the pipe closes.
        drop(self.task);
        text
    }
}

async fn collect(
    receiver: pipe::Receiver,
    keep: CaptureMode,
    mut on_end: oneshot::Receiver<()>,
    give: oneshot::Sender<String>,
) {
    let mut kept = OutputBuffer { keep, ..OutputBuffer::default() };
    let mut buffer = vec![0; 16 * 1024];
    let closed = loop {
        tokio::select! {
            biased;
            _ = &mut on_end => break drain(&receiver, &mut buffer, |bytes| kept.push(bytes)),
            ready = receiver.readable() => {
                if ready.is_err() || read_some(&receiver, &mut buffer, &mut kept) == Some(0) {
                    break true;
                }
            }
        }
    };
    // There is no receiver if the run was dropped with the daemon.
    let _ = give.send(kept.into_text());
    if !closed && let Ok(_permit) = LEFT_OPEN.try_acquire() {
        while receiver.readable().await.is_ok() {
            match receiver.try_read(&mut buffer) {
                Ok(0) => break,
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(_) => break,
            }
        }
    }
}

/// `None`: no data available. `Some(0)`: closed.
fn read_some(receiver: &pipe::Receiver, buffer: &mut [u8], kept: &mut OutputBuffer) -> Option<usize> {
    match receiver.try_read(buffer) {
        Ok(count) => {
            kept.push(&buffer[..count]);
            Some(count)
        }
        Err(error) if error.kind() == ErrorKind::WouldBlock => None,
        Err(_) => Some(0),
    }
}

/// Maximum bytes read from a pipe after the child exits. A pipe holds 64 KiB, at most 1 MiB. More means that another
/// process is still writing, which must not delay the caller.
const DRAIN_AFTER_END_BYTES: usize = 1024 * 1024;

/// Reads the buffered data of a non-blocking pipe. Returns whether the pipe is closed.
///
/// Reads from the kernel directly, because the runtime sees new data only after its next poll. Otherwise output that a
/// child prints just before it exits would be lost.
fn drain(pipe: impl AsFd, buffer: &mut [u8], mut take: impl FnMut(&[u8])) -> bool {
    let mut taken = 0;
    while taken < DRAIN_AFTER_END_BYTES {
        match rustix::io::read(pipe.as_fd(), &mut *buffer) {
            Ok(0) => return true,
            Ok(count) => {
                take(&buffer[..count]);
                taken += count;
            }
            Err(Errno::INTR) => {}
            Err(Errno::AGAIN) => return false,
            Err(_) => return true,
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tail_is_kept_and_partial_line_is_dropped() {
        let mut kept = OutputBuffer::default();
        for number in 0..100_000 {
            kept.push(format!("line {number}\n").as_bytes());
        }
        assert!(kept.bytes.capacity() <= 4 * OUTPUT_KEPT_BYTES);
        let text = kept.into_text();
        assert!(text.len() <= OUTPUT_KEPT_BYTES);
        assert!(text.ends_with("line 99999"), "{}", &text[text.len() - 20..]);
        assert!(text.starts_with("line "), "{}", &text[..20]);
    }
}
