//! Finds out which of several servers respond. The clients are spread over these.

use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, timeout_at};

use super::caller;
use super::http::Poster;
use super::target::Service;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::error::StableCode;

/// How long the other servers may take once the first has responded.
const MAX_DELAY: Duration = Duration::from_secs(1);

/// Returns the addresses of those servers that respond. The others are named in notes.
pub(super) async fn reachable(
    service: Service<'_>,
    context: &Context,
) -> Result<Vec<String>, Failure> {
    let all: Vec<&str> = service.addresses().split(',').map(str::trim).collect();
    if let [only] = all[..] {
        // A single address isn't probed: the benchmark's first client reports a failure in more detail.
        return Ok(vec![only.to_owned()]);
    }
    let mut servers = Vec::new();
    for (address, reached) in all.iter().zip(reach_all(service, &all).await) {
        match reached {
            Ok(()) => servers.push((*address).to_owned()),
            Err(reason) => context.note(&format!("{address} is left out: {reason}")),
        }
    }
    if servers.is_empty() {
        let message = format!("none of {} can be reached", service.addresses());
        return Err(Failure::new(StableCode::Unavailable, message));
    }
    Ok(servers)
}

async fn reach_all(service: Service<'_>, all: &[&str]) -> Vec<Result<(), String>> {
    let reach = async |(place, address): (usize, &&str)| match service {
        Service::Post(_) => (place, Poster::connect(address, Bytes::new()).await.map(drop)),
        _ => (place, caller::connect(address).await.map(drop)),
    };
    let mut attempts: FuturesUnordered<_> = all.iter().enumerate().map(&reach).collect();
    let mut results = vec![Err("it doesn't respond".to_owned()); all.len()];
    let mut deadline = None;
    loop {
        let next = match deadline {
            Some(deadline) => timeout_at(deadline, attempts.next()).await.unwrap_or_default(),
            None => attempts.next().await,
        };
        let Some((place, reached)) = next else { return results };
        if reached.is_ok() {
            deadline.get_or_insert(Instant::now() + MAX_DELAY);
        }
        results[place] = reached.map_err(|failure| failure.message);
    }
}
