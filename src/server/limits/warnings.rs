//! Rate-limited warnings that a connection limit is reached, with the flag that sets it.

use std::net::IpAddr;
use std::time::Duration;

use tokio::time::Instant;

use crate::server::ServerConfig;

/// The minimum time between two equal warnings, so that many clients don't flood the log.
const INTERVAL: Duration = Duration::from_secs(60);

/// Writes each kind of warning at most once in each interval.
#[derive(Debug, Default)]
pub(crate) struct LimitWarnings {
    /// Whether they are about probes, whose limits have no flags.
    is_for_probes: bool,
    all_wait: RateLimiter,
    address_waits: RateLimiter,
    address_closed: RateLimiter,
}

/// When one kind of warning was written last.
#[derive(Debug, Default)]
struct RateLimiter(Option<Instant>);

impl RateLimiter {
    fn try_acquire(&mut self) -> bool {
        let now = Instant::now();
        let is_due = self.0.is_none_or(|last| now - last >= INTERVAL);
        if is_due {
            self.0 = Some(now);
        }
        is_due
    }
}

impl LimitWarnings {
    /// Creates the warnings of the port for probes.
    pub(crate) fn for_probes() -> LimitWarnings {
        LimitWarnings { is_for_probes: true, ..LimitWarnings::default() }
    }

    /// Warns that a connection waits until any other one ends.
    pub(crate) fn all_wait(&mut self, protocol: &str, config: &ServerConfig) {
        if self.is_for_probes {
            return self.probes_wait();
        }
        if self.all_wait.try_acquire() {
            let max = config.max_connections;
            tracing::warn!(
                "{protocol} connections wait for others to end: {max} are open, the limit of --max-connections"
            );
        }
    }

    /// Warns that a connection waits until another one from its address ends.
    pub(crate) fn address_waits(&mut self, protocol: &str, address: IpAddr, config: &ServerConfig) {
        if self.is_for_probes {
            return self.probes_wait();
        }
        if self.address_waits.try_acquire() {
            let max = config.max_connections_per_address;
            tracing::warn!(
                "{protocol} connections from {address} wait for others from there to end: {max} are open, the limit of \
                 --max-connections-per-address"
            );
        }
    }

    /// Warns that a connection is closed, because too many from its address wait already.
    pub(crate) fn address_closed(
        &mut self,
        protocol: &str,
        address: IpAddr,
        config: &ServerConfig,
    ) {
        if self.is_for_probes {
            return self.probes_wait();
        }
        if self.address_closed.try_acquire() {
            let max = config.max_connections_per_address;
            let max_waiting = config.max_waiting();
            tracing::warn!(
                "{protocol} connections from {address} are rejected: {max} are open and {max_waiting} wait; if the \
                 client needs that many, raise --max-connections and --max-connections-per-address"
            );
        }
    }

    fn probes_wait(&mut self) {
        if self.all_wait.try_acquire() {
            tracing::warn!(
                "probes are queued or rejected: too many connections to the port of --health-addr are open"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_warning_is_written_once_in_each_interval() {
        let mut limiter = RateLimiter::default();
        assert!(limiter.try_acquire());
        assert!(!limiter.try_acquire());
        tokio::time::advance(INTERVAL).await;
        assert!(limiter.try_acquire());
    }
}
