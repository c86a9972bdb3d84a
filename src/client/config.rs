//! The settings of a client and of its appenders.

use std::sync::Arc;
use std::time::Duration;

use super::Token;
use crate::security::tls::ClientTls;
use crate::service::Offset;

/// The settings of a [`Client`](super::Client).
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// TLS, with the client's certificate if it has one. Default none.
    pub tls: Option<Arc<ClientTls>>,
    /// The token that is sent with each call. Without TLS it is only sent to servers on this machine. Default none.
    pub token: Option<Token>,
    /// How long each address of a server may take to connect and respond. A DNS lookup has 30 s of its own. Default 5 s.
    pub connect_timeout: Duration,
    /// How long one attempt at a call may take: until its answer, or, in a stream that doesn't follow the log, until
    /// the next records. Default 30 s.
    pub call_timeout: Duration,
    /// How failed attempts are repeated.
    pub retry: RetryConfig,
    /// How long a server may be silent before the client sends a ping. Default 10 s.
    pub keep_alive_interval: Duration,
    /// How long the server has to answer a ping. Default 10 s.
    pub keep_alive_timeout: Duration,
    /// The longest message that is sent or accepted. Default 1 GiB and 1 MiB, since a record may have nearly 1 GiB, and
    /// the server limits its records itself.
    pub max_message_bytes: usize,
    /// Whether requests are compressed with gzip. The server may then compress its answers, too. Default no.
    pub gzip: bool,
}

impl Default for ClientConfig {
    fn default() -> Self {
        ClientConfig {
            tls: None,
            token: None,
            connect_timeout: Duration::from_secs(5),
            call_timeout: Duration::from_secs(30),
            retry: RetryConfig::default(),
            keep_alive_interval: Duration::from_secs(10),
            keep_alive_timeout: Duration::from_secs(10),
            max_message_bytes: (1 << 30) + (1 << 20),
            gzip: false,
        }
    }
}

/// How failed attempts at a call are repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetryConfig {
    /// How long after the first failure another attempt may begin. In a stream, this time starts again with each
    /// message that arrives, and after it has followed an idle log for `max_pause`. Zero for no second attempt. Default 30 s.
    pub total: Duration,
    /// The pause before the second attempt. Each further pause is twice as long. Half of each pause is random, so that
    /// clients that failed together don't come back together. Default 50 ms.
    pub first_pause: Duration,
    /// The longest pause, even if the server asks for a longer one. Default 2 s.
    pub max_pause: Duration,
}

impl Default for RetryConfig {
    fn default() -> Self {
        RetryConfig {
            total: Duration::from_secs(30),
            first_pause: Duration::from_millis(50),
            max_pause: Duration::from_secs(2),
        }
    }
}

/// The sizes of an [`Appender`](super::Appender)'s batches, and the limits of the records that it holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppenderConfig {
    /// How long a batch that isn't full waits for more records. Default zero.
    pub linger: Duration,
    /// The most records in a batch. Default 10,000.
    pub max_batch_records: usize,
    /// The most bytes of records in a batch. A larger record gets a batch of its own. Default 1 MiB.
    pub max_batch_bytes: u64,
    /// The most records that may be unacknowledged at a time. Default 100,000, at least 1.
    pub max_in_flight_records: u32,
    /// The most bytes of records that may be unacknowledged at a time. A larger record waits until it is alone. Default
    /// 16 MiB.
    pub max_in_flight_bytes: u32,
    /// The offset that the first record has to get. Each batch then has to follow directly after the one before, so
    /// that a batch with an unknown outcome can be sent again safely. The appender has to be the only writer of the
    /// log. Default none.
    pub expected_offset: Option<Offset>,
}

impl Default for AppenderConfig {
    fn default() -> Self {
        AppenderConfig {
            linger: Duration::ZERO,
            max_batch_records: 10_000,
            max_batch_bytes: 1 << 20,
            max_in_flight_records: 100_000,
            max_in_flight_bytes: 16 << 20,
            expected_offset: None,
        }
    }
}
