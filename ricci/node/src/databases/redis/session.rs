//! A connection to a Redis or Valkey server on this node, in version 2 of their protocol. The caller limits the time.

use std::io;

use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};

/// Of all answers to one request. The longest is that of `INFO`, with a few kilobytes.
const ANSWER_BYTES_MAX: u64 = 1 << 20;

/// After an error or a cancelled request, the session must be dropped.
pub struct Session<S> {
    stream: BufReader<S>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Session<S> {
    pub fn new(stream: S) -> Self {
        Self { stream: BufReader::new(stream) }
    }

    /// Sends the commands at once, and returns all values of their answers. Fails with the server's first error.
    pub async fn run(&mut self, commands: &[&[&str]]) -> io::Result<Vec<String>> {
        let mut request = String::new();
        for command in commands {
            request += &format!("*{}\r\n", command.len());
            for word in *command {
                request += &format!("${}\r\n{word}\r\n", word.len());
            }
        }
        self.stream.write_all(request.as_bytes()).await?;
        let mut answers = (&mut self.stream).take(ANSWER_BYTES_MAX);
        let mut values = Vec::new();
        let mut missing = commands.len() as u64;
        let incomplete = || io::Error::other("the server closed the connection or sent an invalid answer");
        while missing > 0 {
            missing -= 1;
            let mut line = String::new();
            answers.read_line(&mut line).await?;
            let (kind, rest) =
                line.strip_suffix("\r\n").and_then(|it| it.split_at_checked(1)).ok_or_else(incomplete)?;
            match (kind, rest.parse::<u32>().map(u64::from)) {
                ("-", _) => return Err(io::Error::other(rest.to_owned())),
                ("+" | ":", _) => values.push(rest.to_owned()),
                ("*", Ok(count)) => missing += count,
                ("$", Ok(length)) => {
                    let mut value = Vec::new();
                    if (&mut answers).take(length + 2).read_to_end(&mut value).await? as u64 != length + 2 {
                        return Err(incomplete());
                    }
                    value.truncate(value.len() - 2);
                    values.push(String::from_utf8_lossy(&value).into_owned());
                }
                ("*" | "$", _) if rest == "-1" => values.push(String::new()),
                _ => return Err(incomplete()),
            }
        }
        Ok(values)
    }

    /// Returns when an idle session receives something, which is its end.
    pub async fn disturbed(&mut self) {
        drop(self.stream.fill_buf().await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn answered(answer: &str) -> Result<Vec<String>, String> {
        let mut session = Session::new(tokio::io::join(answer.as_bytes(), tokio::io::sink()));
        session.run(&[&["PING"], &["INFO"]]).await.map_err(|error| error.to_string())
    }

    #[tokio::test]
    async fn values_are_returned_only_from_complete_answers() {
        assert_eq!(answered(":1\r\n*2\r\n$4\r\na\r\nb\r\n$-1\r\n").await.unwrap(), ["1", "a\r\nb", ""]);
        assert_eq!(answered("+OK\r\n-LOADING data\r\n").await.unwrap_err(), "LOADING data");
        for damaged in ["", "+OK\r\n", "+OK\r\n$9\r\nab\r\n", "+OK\r\n$4294967295\r\n", "*3\r\n:1\r\n", "ä\r\n"] {
            assert!(answered(damaged).await.is_err(), "{damaged:?}");
        }
    }
}
