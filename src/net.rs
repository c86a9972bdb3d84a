//! Connecting to a host, for clients and peers, with and without TLS: a DNS lookup, then staggered attempts at its
//! addresses, of which the first to succeed is used (as in RFC 8305, "Happy Eyeballs").
//!
//! The lookup and each address have a deadline of their own, so neither a slow name server nor a dead address uses up
//! the time of the others.

use std::fmt::Display;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::thread;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hyper_util::client::legacy::connect::{Connected, Connection};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// How long an attempt runs before the next one starts in parallel (RFC 8305's Connection Attempt Delay).
pub(crate) const ATTEMPT_DELAY: Duration = Duration::from_millis(300);

/// Long enough for the system's resolver to get past two dead name servers.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);

/// A connection, with or without TLS.
pub(crate) trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Transport for S {}

/// Lets the HTTP client of `hyper_util` use our connections.
impl Connection for Box<dyn Transport> {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

/// Why no address of a host could be used.
#[derive(Debug)]
pub(crate) enum DialError<E> {
    Lookup(io::Error),
    /// How each address failed. There is at least one.
    Addresses(Vec<(SocketAddr, E)>),
}

impl<E: Display> DialError<E> {
    /// Names the addresses that were resolved, since they may be stale: `log-b:8401 (10.0.0.7:8401): REASON`.
    pub(crate) fn describe(&self, host: &str, port: u16) -> String {
        let failures = match self {
            DialError::Lookup(error) => return format!("{host}:{port}: {error}"),
            DialError::Addresses(failures) => failures,
        };
        let mut reasons: Vec<(String, Vec<String>)> = Vec::new();
        for (address, error) in failures {
            let reason = error.to_string();
            match reasons.iter_mut().find(|(known, _)| *known == reason) {
                Some((_, addresses)) => addresses.push(address.to_string()),
                None => reasons.push((reason, vec![address.to_string()])),
            }
        }
        let described = reasons.into_iter().map(|(reason, addresses)| match ip_address(host) {
            Some(_) => format!("{host}:{port}: {reason}"),
            None => format!("{host}:{port} ({}): {reason}", addresses.join(", ")),
        });
        described.collect::<Vec<_>>().join("; ")
    }
}

/// Resolves `host`, and returns the result of the first `attempt` at one of its addresses that succeeds. An attempt
/// must enforce its own timeout.
pub(crate) async fn connect<T, E, F: Future<Output = Result<T, E>>>(
    host: &str,
    port: u16,
    attempt: impl Fn(SocketAddr) -> F,
) -> Result<T, DialError<E>> {
    let addresses = resolve(host, port).await.map_err(DialError::Lookup)?;
    let attempts = addresses.iter().copied().map(attempt).collect();
    let first = first_success(attempts).await;
    first.map_err(|errors| DialError::Addresses(addresses.into_iter().zip(errors).collect()))
}

/// Starts the attempts in order, each when another has failed or the one before has had [`ATTEMPT_DELAY`]. Returns the
/// first success, or all errors in the order of the attempts.
pub(crate) async fn first_success<T, E>(
    attempts: Vec<impl Future<Output = Result<T, E>>>,
) -> Result<T, Vec<E>> {
    let mut waiting = attempts.into_iter().enumerate();
    let mut running = FuturesUnordered::new();
    let mut errors = Vec::new();
    loop {
        if let Some((index, attempt)) = waiting.next() {
            running.push(async move { (index, attempt.await) });
        }
        match timeout(ATTEMPT_DELAY, running.next()).await {
            Ok(Some((_, Ok(success)))) => return Ok(success),
            Ok(Some((index, Err(error)))) => errors.push((index, error)),
            Ok(None) => break,
            Err(_) => {}
        }
    }
    errors.sort_by_key(|(index, _)| *index);
    Err(errors.into_iter().map(|(_, error)| error).collect())
}

/// Runs an attempt with a timeout.
pub(crate) async fn within<T, E: Display>(
    limit: Duration,
    attempt: impl Future<Output = Result<T, E>>,
) -> Result<T, String> {
    let result = timeout(limit, attempt).await.map_err(|_| no_response(limit))?;
    result.map_err(|error| error.to_string())
}

/// The reason of an attempt that has timed out.
pub(crate) fn no_response(limit: Duration) -> String {
    format!("no response within {limit:?}")
}

/// Opens a TCP connection with `TCP_NODELAY`.
pub(crate) async fn tcp(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Removes the brackets of an IPv6 address.
pub(crate) fn strip_brackets(host: &str) -> &str {
    host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host)
}

fn ip_address(host: &str) -> Option<IpAddr> {
    strip_brackets(host).parse().ok()
}

async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Some(address) = ip_address(host) {
        return Ok(vec![SocketAddr::new(address, port)]);
    }
    let host = strip_brackets(host).to_owned();
    let (sender, found) = oneshot::channel();
    // A lookup can't be cancelled. On one of the runtime's threads it would delay the end of the program.
    let look_up = move || drop(sender.send((host, port).to_socket_addrs()));
    thread::Builder::new().name("dns".to_owned()).spawn(look_up)?;
    let late = |_| io::Error::other(format!("the DNS lookup took over {LOOKUP_TIMEOUT:?}"));
    let found = timeout(LOOKUP_TIMEOUT, found).await.map_err(late)?.map_err(io::Error::other)?;
    let addresses: Vec<SocketAddr> = found?.collect();
    if addresses.is_empty() {
        return Err(io::Error::other("the name has no address"));
    }
    Ok(addresses)
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    async fn attempt((ms, result): (u64, Result<u8, u8>)) -> Result<u8, u8> {
        sleep(Duration::from_millis(ms)).await;
        result
    }

    #[tokio::test(start_paused = true)]
    async fn an_attempt_that_hangs_delays_the_next_by_the_attempt_delay() {
        for (attempts, expected, expected_ms) in [
            ([(299, Ok(1)), (0, Ok(2))], Ok(1), 299),
            ([(9000, Ok(1)), (10, Ok(2))], Ok(2), 310),
            ([(5, Err(1)), (10, Ok(2))], Ok(2), 15),
            ([(9000, Ok(1)), (10, Err(2))], Ok(1), 9000),
            ([(900, Err(1)), (10, Err(2))], Err(vec![1, 2]), 900),
        ] {
            let start = Instant::now();
            assert_eq!(first_success(attempts.map(attempt).into()).await, expected);
            assert_eq!(start.elapsed().as_millis(), expected_ms, "{attempts:?}");
        }
    }

    #[test]
    fn an_error_names_the_resolved_addresses() {
        let failure = |(address, reason): (&str, _)| (address.parse().expect("an address"), reason);
        let failures = [("10.0.0.7:1", "refused"), ("[::1]:1", "late"), ("10.0.0.8:1", "refused")];
        assert_eq!(
            DialError::Addresses(failures.map(failure).into()).describe("b", 1),
            "b:1 (10.0.0.7:1, 10.0.0.8:1): refused; b:1 ([::1]:1): late"
        );
        let literal = DialError::Addresses(vec![failure(failures[1])]);
        assert_eq!(literal.describe("[::1]", 1), "[::1]:1: late");
    }
}
