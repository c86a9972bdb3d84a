//! The limits of a server for its clients, with a flag for each.

use std::time::Duration;

use clap::Args;

use crate::cli::reporting::failure::Failure;
use crate::cli::system::file_limit;
use crate::server::{MIN_HEADER_BYTES, ServerConfig};
use crate::text::time::parse_duration;
use crate::text::values::{parse_bytes, parse_positive};

/// Space for the JSON around a value in base64.
const JSON_AROUND_RECORD_BYTES: u64 = 16 << 10;

/// Limits of numbers, sizes and times.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Limits for clients")]
pub(super) struct LimitArgs {
    /// Connections at a time on each interface; further ones wait
    ///
    /// The limit is lowered if all interfaces together would take more than half of `ulimit -n`.
    #[arg(long, env = "PROGLOG_MAX_CONNECTIONS", value_name = "N", default_value = "4096")]
    #[arg(value_parser = parse_positive)]
    max_connections: u64,

    /// Connections at a time from one address or IPv6 /64 network; further ones wait [default: half of
    /// --max-connections]
    #[arg(long, env = "PROGLOG_MAX_CONNECTIONS_PER_ADDRESS", value_name = "N")]
    #[arg(value_parser = parse_positive)]
    max_connections_per_address: Option<u64>,

    /// Streams at a time on one gRPC connection, such as tailing readers; further ones are rejected
    #[arg(long, env = "PROGLOG_MAX_STREAMS", value_name = "N", default_value = "1024")]
    #[arg(value_parser = parse_positive)]
    max_streams: u64,

    /// Streams that a gRPC client has reset while the server still works on them
    #[arg(long, env = "PROGLOG_MAX_PENDING_RESETS", value_name = "N", default_value = "64")]
    #[arg(value_parser = parse_positive)]
    max_pending_resets: u64,

    /// Size of the header of an HTTP request, 8KiB or more
    #[arg(long, env = "PROGLOG_MAX_HEADER_BYTES", value_name = "SIZE", default_value = "64KiB")]
    #[arg(value_parser = parse_header_bytes)]
    max_header_bytes: u64,

    /// Size of the header of a gRPC call
    #[arg(long, env = "PROGLOG_MAX_HEADER_LIST_BYTES", value_name = "SIZE")]
    #[arg(default_value = "16KiB", value_parser = parse_bytes)]
    max_header_list_bytes: u64,

    /// Memory for all requests of an interface; beyond it, Kafka's requests wait and others get `busy` [default: 64MiB,
    /// or two of the longest requests]
    #[arg(long, env = "PROGLOG_MAX_REQUESTS_BYTES", value_name = "SIZE", value_parser = parse_bytes)]
    max_requests_bytes: Option<u64>,

    /// How long a TLS handshake may take
    #[arg(long, env = "PROGLOG_TLS_HANDSHAKE_TIMEOUT", value_name = "DURATION")]
    #[arg(default_value = "5s", value_parser = parse_duration)]
    #[arg(help_heading = "Timeouts")]
    tls_handshake_timeout: Duration,

    /// How long the header of a request may take from its first byte, and a gRPC client to begin
    #[arg(long, env = "PROGLOG_HEADER_TIMEOUT", value_name = "DURATION", default_value = "10s")]
    #[arg(value_parser = parse_duration)]
    #[arg(help_heading = "Timeouts")]
    header_timeout: Duration,

    /// How long the body of a request, or a gRPC message, may take
    #[arg(long, env = "PROGLOG_BODY_TIMEOUT", value_name = "DURATION", default_value = "30s")]
    #[arg(value_parser = parse_duration)]
    #[arg(help_heading = "Timeouts")]
    body_timeout: Duration,

    /// How long a connection may wait for a request, or stay without a gRPC call
    #[arg(long, env = "PROGLOG_IDLE_TIMEOUT", value_name = "DURATION", default_value = "60s")]
    #[arg(value_parser = parse_duration)]
    #[arg(help_heading = "Timeouts")]
    idle_timeout: Duration,

    /// How long a client may read nothing of a response
    #[arg(long, env = "PROGLOG_WRITE_TIMEOUT", value_name = "DURATION", default_value = "10s")]
    #[arg(value_parser = parse_duration)]
    #[arg(help_heading = "Timeouts")]
    write_timeout: Duration,

    /// How far in the future the timestamp of a client's record may be [default: 1h, but any time for Kafka's clients]
    #[arg(long, env = "PROGLOG_MAX_TIMESTAMP_AHEAD", value_name = "DURATION")]
    #[arg(value_parser = parse_duration)]
    pub(super) max_timestamp_ahead: Option<Duration>,

    /// How long a gRPC client may be silent before the server checks whether it is still there
    #[arg(long, env = "PROGLOG_KEEP_ALIVE_INTERVAL", value_name = "DURATION")]
    #[arg(default_value = "30s", value_parser = parse_duration)]
    #[arg(help_heading = "Timeouts")]
    keep_alive_interval: Duration,

    /// How long the client has to acknowledge that keepalive ping
    #[arg(long, env = "PROGLOG_KEEP_ALIVE_TIMEOUT", value_name = "DURATION")]
    #[arg(default_value = "20s", value_parser = parse_duration)]
    #[arg(help_heading = "Timeouts")]
    keep_alive_timeout: Duration,
}

impl LimitArgs {
    /// The limits for a log with this limit for records. There are fewer connections if not enough files may be open.
    pub(super) fn to_config(
        &self,
        max_record_bytes: u64,
        n_interfaces: usize,
    ) -> Result<ServerConfig, Failure> {
        let defaults = ServerConfig::for_records_of(max_record_bytes);
        let max_bodies_bytes = self.max_requests_bytes.unwrap_or(defaults.max_bodies_bytes);
        let in_base64 = max_record_bytes.div_ceil(3).saturating_mul(4);
        let least = in_base64.saturating_add(JSON_AROUND_RECORD_BYTES);
        if max_bodies_bytes < least {
            let message = format!(
                "--max-requests-bytes is less than a request with the longest record, {least} bytes"
            );
            return Err(Failure::usage(message)
                .hint("use more, or allow only smaller records with --max-record-bytes"));
        }

        let wanted = count(self.max_connections).saturating_mul(n_interfaces);
        let n_connections = file_limit::connections(wanted, file_limit::raise());
        let max_connections = (n_connections / n_interfaces).max(1);
        let of_one_address =
            self.max_connections_per_address.map_or(max_connections.div_ceil(2), count);

        Ok(ServerConfig {
            max_connections,
            max_connections_per_address: of_one_address,
            max_concurrent_streams: u32::try_from(self.max_streams).unwrap_or(u32::MAX),
            max_pending_resets: count(self.max_pending_resets),
            max_header_bytes: count(self.max_header_bytes),
            max_header_list_bytes: u32::try_from(self.max_header_list_bytes).unwrap_or(u32::MAX),
            max_body_bytes: defaults.max_body_bytes.min(max_bodies_bytes),
            max_bodies_bytes,
            tls_handshake_timeout: self.tls_handshake_timeout,
            header_read_timeout: self.header_timeout,
            body_read_timeout: self.body_timeout,
            idle_timeout: self.idle_timeout,
            write_stall_timeout: self.write_timeout,
            max_timestamp_ahead: self.max_timestamp_ahead.unwrap_or(defaults.max_timestamp_ahead),
            keep_alive_interval: self.keep_alive_interval,
            keep_alive_timeout: self.keep_alive_timeout,
            ..defaults
        })
    }
}

fn parse_header_bytes(text: &str) -> Result<u64, String> {
    let bytes = parse_bytes(text)?;
    if bytes < MIN_HEADER_BYTES as u64 {
        return Err(format!("has to be at least {MIN_HEADER_BYTES} bytes"));
    }
    Ok(bytes)
}

fn count(n: u64) -> usize {
    usize::try_from(n).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Only {
        #[command(flatten)]
        limits: LimitArgs,
    }

    #[test]
    fn defaults_are_those_of_the_server() {
        let config = Only::parse_from(["test"]).limits.to_config(1 << 20, 2).expect("good");
        let defaults = ServerConfig::for_records_of(1 << 20);
        let half = config.max_connections.div_ceil(2);
        assert_eq!(config.max_connections_per_address, half);
        let without_files = |config| {
            let config = ServerConfig { max_connections: 0, ..config };
            format!("{:?}", ServerConfig { max_connections_per_address: 0, ..config })
        };
        assert_eq!(without_files(config), without_files(defaults));
    }
}
