//! The settings of a server: security, limits and timeouts.

use std::sync::Arc;
use std::time::Duration;

use crate::records::time_rules::DEFAULT_TIMESTAMP_AHEAD;
use crate::security::tls::ServerTls;
use crate::security::{Guard, ProviderKeys};

/// The most records in one request. Small records take more memory than the bytes of their request, so the limit on its
/// length isn't enough.
pub(super) const MAX_BATCH_RECORDS: usize = crate::text::json_record::MAX_DOCUMENT_RECORDS;

/// The most headers of all records in one request, for the same reason.
pub(super) const MAX_BATCH_HEADERS: usize = crate::wire::codec::MAX_HEADERS;

/// The minimum of [`ServerConfig::max_header_bytes`], which hyper requires.
pub const MIN_HEADER_BYTES: usize = 8 * 1024;

/// The most bytes that JSON takes for one byte of a record: a control character is written as `\u0001`.
const MAX_ESCAPE_BYTES: u64 = 6;

/// Space for the JSON around a record and around each of [`MAX_BATCH_HEADERS`] headers.
const BODY_SLACK_BYTES: u64 = 8 << 20;

/// The minimum default of [`ServerConfig::max_body_bytes`]. Log shippers send 10 MB at a time, whatever their events
/// are.
const MIN_BODY_BYTES: u64 = 32 << 20;

/// The settings of a server. Each limit applies to each listener separately.
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// TLS and access control. Default none: everybody may do everything.
    pub protection: Protection,
    /// Concurrent connections. Further ones wait in the listen backlog. Default 4,096.
    pub max_connections: usize,
    /// Concurrent connections from one address, or from one /64 prefix with IPv6. Further ones are queued, as long as a
    /// quarter of [`ServerConfig::max_connections`] is left to other addresses, and are closed beyond. Default 2,048.
    pub max_connections_per_address: usize,
    /// How long a TLS handshake may take. Default 5 s.
    pub tls_handshake_timeout: Duration,
    /// How long an HTTP connection may wait for the first byte of a request, and how long a gRPC connection may have no
    /// call in flight. Default 60 s.
    pub idle_timeout: Duration,
    /// Concurrent long-lived streams on one gRPC connection, such as tailing readers. Further ones are rejected. In
    /// addition, a connection may have 128 other calls. Default 1,024.
    pub max_concurrent_streams: u32,
    /// Longest header of an HTTP request, from its first byte to the end of its empty line. A longer one is rejected
    /// with status 431. Default 64 KiB, at least 8 KiB.
    pub max_header_bytes: usize,
    /// Longest header of a gRPC call, as HTTP/2 counts its bytes. A longer one is rejected. Default 16 KiB.
    pub max_header_list_bytes: u32,
    /// How long a request's header may take from its first byte on, and how long a gRPC client may take to start
    /// HTTP/2. Default 10 s.
    pub header_read_timeout: Duration,
    /// How long a request's whole body may take. Default 30 s.
    pub body_read_timeout: Duration,
    /// How long a client may go without reading a byte of its response. Default 10 s.
    pub write_stall_timeout: Duration,
    /// Streams that a gRPC client may have reset before the server has handled them (HTTP/2 rapid reset). A client with
    /// more is disconnected. Default 64.
    pub max_pending_resets: usize,
    /// How long a gRPC client may be silent before the server sends a keepalive ping. Default 30 s.
    pub keep_alive_interval: Duration,
    /// How long the client may take to acknowledge that ping. Default 20 s.
    pub keep_alive_timeout: Duration,
    /// The grace period for requests in flight after a shutdown is requested. Default 10 s.
    pub grace: Duration,
    /// Longest body of an HTTP request; see [`ServerConfig::for_records_of`].
    pub max_body_bytes: u64,
    /// Memory for the bodies of all requests together. A request beyond it is rejected with a retryable error. Default
    /// 64 MiB, or twice the longest body if that is more.
    pub max_bodies_bytes: u64,
    /// How far ahead of the server's clock the timestamp of a client's record may be. Default 1 hour.
    pub max_timestamp_ahead: Duration,
    /// Host names that HTTP clients may use for the server, in addition to addresses, `localhost` and
    /// [`ServerConfig::http_host`]. They are checked only if the server demands no credentials, and none of them is
    /// `*`. Web pages from these hosts may send requests, and see the responses.
    ///
    /// An entry with a scheme, such as `https://app.example.com`, is no name of the server but the origin of other web
    /// pages that may do the same (CORS), as a browser writes it in `Origin`. Default none.
    pub http_names: Vec<String>,
    /// The host name or address that HTTP was configured to listen on. It counts as the server's own name. Default
    /// empty.
    pub http_host: String,
    /// The addresses that the server advertises for any protocol, as `HOST:PORT`. Their hosts count as its own names,
    /// unless HTTP listens on a loopback address. Default none.
    pub advertised: Vec<String>,
    /// Longest record, in bytes: value, key and headers together. The limit on gRPC messages follows from it.
    pub max_record_bytes: u64,
}

/// TLS and access control of a server.
#[derive(Clone, Debug, Default)]
pub struct Protection {
    /// TLS, and the verification of client certificates. `None` is plaintext.
    pub tls: Option<Arc<ServerTls>>,
    /// Authentication and authorization. `None` lets everybody do everything.
    pub guard: Option<Arc<Guard>>,
}

impl Protection {
    /// Whether callers have to authenticate.
    pub(crate) fn demands_identity(&self) -> bool {
        self.guard.as_deref().is_some_and(Guard::demands_identity)
    }

    /// The identity providers whose keys verify tokens.
    pub(crate) fn providers(&self) -> &[Arc<ProviderKeys>] {
        self.guard.as_deref().map(Guard::providers).unwrap_or_default()
    }
}

impl ServerConfig {
    /// How many connections from one address may be queued.
    pub(super) fn max_waiting(&self) -> usize {
        let for_others = (self.max_connections / 4).max(1);
        let of_one_address = self.max_connections.saturating_sub(for_others);
        of_one_address.saturating_sub(self.max_connections_per_address).max(1)
    }

    /// The defaults for a log with records of up to `max_record_bytes`.
    ///
    /// A body may be as long as such a record can get in JSON, and at least 32 MiB. So a server accepts each record and
    /// each page that another one returns.
    #[must_use]
    pub const fn for_records_of(max_record_bytes: u64) -> ServerConfig {
        let as_json =
            max_record_bytes.saturating_mul(MAX_ESCAPE_BYTES).saturating_add(BODY_SLACK_BYTES);
        let max_body_bytes = if as_json > MIN_BODY_BYTES { as_json } else { MIN_BODY_BYTES };

        ServerConfig {
            protection: Protection { tls: None, guard: None },
            max_connections: 4096,
            max_connections_per_address: 2048,
            max_header_bytes: 64 << 10,
            max_header_list_bytes: 16 << 10,
            tls_handshake_timeout: Duration::from_secs(5),
            idle_timeout: Duration::from_secs(60),
            max_concurrent_streams: 1024,
            max_record_bytes,
            header_read_timeout: Duration::from_secs(10),
            body_read_timeout: Duration::from_secs(30),
            write_stall_timeout: Duration::from_secs(10),
            max_pending_resets: 64,
            max_timestamp_ahead: DEFAULT_TIMESTAMP_AHEAD,
            http_names: Vec::new(),
            http_host: String::new(),
            advertised: Vec::new(),
            keep_alive_interval: Duration::from_secs(30),
            keep_alive_timeout: Duration::from_secs(20),
            grace: Duration::from_secs(10),
            max_body_bytes,
            max_bodies_bytes: max_body_bytes.saturating_mul(2),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::MAX_RECORD_BYTES_LIMIT;

    #[test]
    fn the_longest_record_fits_into_a_body_whatever_it_holds() {
        let empty_header = r#"{"name":"","text":""},"#.len() as u64;
        for max_record_bytes in [1, 1000, 4 << 20, MAX_RECORD_BYTES_LIMIT] {
            let config = ServerConfig::for_records_of(max_record_bytes);
            // An empty header counts as two bytes of its record.
            let n_headers = (max_record_bytes / 2).min(MAX_BATCH_HEADERS as u64);
            let escaped = (max_record_bytes - 2 * n_headers) * r"\u0001".len() as u64;
            assert!(config.max_body_bytes > n_headers * empty_header + escaped + 1000);
            assert!(config.max_bodies_bytes >= 2 * config.max_body_bytes);
        }
    }
}
