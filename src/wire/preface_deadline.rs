//! Times out an HTTP/2 client that doesn't send its connection preface: hyper would wait for it forever.

use std::pin::Pin;
use std::time::Duration;

use tokio::time::{Sleep, sleep};

use super::read_deadline::DeadlineRule;

/// The length of the client's connection preface (RFC 9113, section 3.4).
pub(super) const PREFACE_BYTES: usize = 24;

/// Gives the preface a limited time.
#[derive(Debug)]
pub(crate) struct PrefaceDeadline {
    n_missing: usize,
    /// Boxed, so that this type is `Unpin`.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl PrefaceDeadline {
    pub(crate) fn new(limit: Duration) -> PrefaceDeadline {
        PrefaceDeadline { n_missing: PREFACE_BYTES, deadline: Some(Box::pin(sleep(limit))) }
    }
}

impl DeadlineRule for PrefaceDeadline {
    fn after_read(&mut self, received: &[u8]) -> Option<&mut Pin<Box<Sleep>>> {
        self.n_missing = self.n_missing.saturating_sub(received.len());
        if self.n_missing == 0 {
            self.deadline = None;
        }
        self.deadline.as_mut()
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::super::read_deadline::ReadDeadline;
    use super::*;

    const LIMIT: Duration = Duration::from_secs(10);

    #[tokio::test(start_paused = true)]
    async fn a_client_that_begins_slowly_is_cut_off() {
        let (mut client, server) = duplex(100);
        let mut server = ReadDeadline::new(server, PrefaceDeadline::new(LIMIT));
        client.write_all(b"PRI * HTTP").await.expect("sent");
        let mut preface = [0; PREFACE_BYTES];
        let read = server.read_exact(&mut preface).await;
        assert_eq!(read.expect_err("too slow").kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_may_be_silent_after_the_preface() {
        let (mut client, server) = duplex(100);
        let mut server = ReadDeadline::new(server, PrefaceDeadline::new(LIMIT));
        client.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.expect("sent");
        let mut preface = [0; PREFACE_BYTES];
        server.read_exact(&mut preface).await.expect("the preface");
        let later = async {
            sleep(3 * LIMIT).await;
            client.write_all(b"x").await.expect("sent");
        };
        let mut rest = [0; 1];
        let (read, ()) = tokio::join!(server.read_exact(&mut rest), later);
        read.expect("what came later");
    }
}
