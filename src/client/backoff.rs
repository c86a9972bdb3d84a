//! Exponential backoff with jitter, up to a deadline.

use std::time::Duration;

use tokio::time::Instant;

use super::RetryConfig;

/// The backoff state of one call.
#[derive(Clone, Debug)]
pub(super) struct Backoff {
    config: RetryConfig,
    /// The time of the first failure.
    started: Option<Instant>,
    delay: Duration,
}

impl Backoff {
    pub(super) fn new(config: &RetryConfig) -> Backoff {
        Backoff { config: config.clone(), started: None, delay: config.first_pause }
    }

    /// Returns the time of the next attempt after a failure; `None` once the deadline has passed. `requested` is the
    /// retry delay that the server requests.
    pub(super) fn next_attempt(&mut self, requested: Option<Duration>) -> Option<Instant> {
        let now = Instant::now();
        let spent = now - *self.started.get_or_insert(now);
        let own = with_jitter(self.delay.min(self.config.max_pause), fastrand::f64());
        let delay = own.max(requested.unwrap_or_default().min(self.config.max_pause));
        self.delay = self.delay.saturating_mul(2).min(self.config.max_pause);
        if self.config.total.is_zero() || spent.saturating_add(delay) > self.config.total {
            return None;
        }
        now.checked_add(delay)
    }

    /// Forgets earlier failures, after a success.
    pub(super) fn reset(&mut self) {
        *self = Backoff::new(&self.config);
    }
}

/// Scales a delay to 50 to 100 % of its length. `fraction` is random, from 0 to 1.
fn with_jitter(delay: Duration, fraction: f64) -> Duration {
    delay.mul_f64(0.5 + fraction / 2.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config() -> RetryConfig {
        RetryConfig {
            total: Duration::from_secs(3600),
            first_pause: Duration::from_millis(100),
            max_pause: Duration::from_millis(300),
        }
    }

    fn delay(backoff: &mut Backoff, requested: Option<Duration>) -> Duration {
        backoff.next_attempt(requested).expect("there is time left") - Instant::now()
    }

    #[test]
    fn delays_grow_up_to_the_maximum() {
        let mut backoff = Backoff::new(&config());
        for most_ms in [100, 200, 300, 300] {
            let delay = delay(&mut backoff, None);
            let most = Duration::from_millis(most_ms);
            assert!(delay <= most && delay > most / 4, "{delay:?} of {most:?}");
        }
        backoff.reset();
        assert!(delay(&mut backoff, None) <= Duration::from_millis(100));
    }

    #[test]
    fn a_server_can_request_a_longer_delay_up_to_the_maximum() {
        let mut backoff = Backoff::new(&config());
        assert!(delay(&mut backoff, Some(Duration::from_millis(290))) > Duration::from_millis(200));
        let long = delay(&mut backoff, Some(Duration::from_secs(60)));
        assert!(long <= Duration::from_millis(300), "{long:?}");
    }

    #[test]
    fn retries_end_at_the_deadline() {
        let mut never = Backoff::new(&RetryConfig { total: Duration::ZERO, ..config() });
        assert!(never.next_attempt(None).is_none());
        let total = Duration::from_millis(40);
        assert!(Backoff::new(&RetryConfig { total, ..config() }).next_attempt(None).is_none());
    }

    #[test]
    fn half_of_a_delay_is_jitter() {
        let second = Duration::from_secs(1);
        assert_eq!(with_jitter(second, 0.0), second / 2);
        assert_eq!(with_jitter(second, 1.0), second);
    }
}
