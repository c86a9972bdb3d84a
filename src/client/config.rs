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
    /// The token, or the [user's name and password](Token::password), that is sent with each call. Without TLS it is
    /// only sent to loopback addresses. Default none.
    pub token: Option<Token>,
    /// The timeout for each address of a server to connect and respond. The DNS lookup has a separate timeout of 30 s.
    /// Default 5 s.
    pub connect_timeout: Duration,
    /// The deadline of one attempt: for its response or, in a stream without `follow`, for the next chunk. Default 30
    /// s.
    pub call_timeout: Duration,
    /// The retry policy.
    pub retry: RetryConfig,
    /// The idle time after which the client sends a keepalive ping. Default 10 s.
    pub keep_alive_interval: Duration,
    /// The timeout for a keepalive ping. Default 10 s.
    pub keep_alive_timeout: Duration,
    /// The longest message that is sent or accepted. Default 1 GiB and 1 MiB, since a record may have nearly 1 GiB, and
    /// the server limits its records itself.
    pub max_message_bytes: usize,
    /// Whether requests are compressed with gzip. The server may then compress its responses, too. Default no.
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

/// The retry policy: exponential backoff with jitter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetryConfig {
    /// The retry deadline, counted from the first failure. A stream resets it with each message, and after tailing an
    /// idle log for `max_pause`. Zero disables retries. Default 30 s.
    pub total: Duration,
    /// The delay before the first retry. It doubles with each retry. Half of each delay is jitter, so that clients that
    /// failed together don't retry together. Default 50 ms.
    pub first_pause: Duration,
    /// The maximum delay, even if the server requests a longer one. Default 2 s.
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

/// The batch sizes and in-flight limits of an [`Appender`](super::Appender).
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
    /// The expected offset of the first record. Each batch must then directly follow the previous one, which makes
    /// retries idempotent even if the log has forgotten the producer. The appender has to be the only writer of the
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
