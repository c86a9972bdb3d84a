//! The keys that an identity provider publishes at a URL, and when they are fetched again.
//!
//! Invariants
//! - A fetch replaces all keys, or none if the response is missing, empty or broken.
//! - Only public keys are used. Anybody who can read the URL could sign tokens with a shared secret there.
//! - One task fetches, and logins only ask it to. So there is one request at a time, however many tokens arrive.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::{ArcSwap, Guard};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use super::jwks::Jwks;
use super::key_file::keys_of;
use super::public_key::VerificationKey;
use crate::net;
use crate::security::tls::ClientTls;

/// The time between fetches, and so how long a key that the provider has dropped may stay.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// The pause after a failed fetch.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The least time between two fetches that logins cause. Anybody can send a token with an unknown key.
const MIN_LOGIN_INTERVAL: Duration = Duration::from_secs(10);

const FETCH_TIMEOUT: Duration = Duration::from_secs(10);

/// How long after the start of a fetch logins still wait for it. Clients would give up if that took much longer.
const MAX_LOGIN_WAIT: Duration = Duration::from_secs(5);

/// The reason of a failure may quote the ids of keys, and a node sends it to its peers.
const MAX_REASON_BYTES: usize = 500;

/// Requests the key set, and returns its bytes or the reason of the failure.
type Fetch = Box<dyn Fn() -> BoxFuture<'static, Result<Bytes, String>> + Send + Sync>;

/// The last keys that a provider has sent.
pub(crate) struct ProviderKeys {
    url: String,
    fetch: Fetch,
    /// The CAs that `fetch` trusts, and reloads.
    tls: Option<Arc<ClientTls>>,
    keys: ArcSwap<Vec<VerificationKey>>,
    state: watch::Sender<KeyFetchState>,
}

struct KeyFetchState {
    /// When the fetch became due that hasn't ended yet. Setting this wakes the task.
    due_since: Option<Instant>,
    /// Whether an operator has asked for a fetch since the last one began.
    is_requested: bool,
    /// When a login has last caused a fetch.
    last_login_fetch: Option<Instant>,
    /// Why the last fetch has failed.
    failure: Option<String>,
}

impl ProviderKeys {
    /// There are no keys until the first fetch, which is due at once.
    pub(crate) fn new(url: String, fetch: Fetch) -> ProviderKeys {
        let state = KeyFetchState {
            due_since: Some(Instant::now()),
            is_requested: false,
            last_login_fetch: None,
            failure: None,
        };
        let state = watch::Sender::new(state);
        ProviderKeys { url, fetch, tls: None, keys: ArcSwap::default(), state }
    }

    pub(crate) fn with_tls(self, tls: Option<Arc<ClientTls>>) -> ProviderKeys {
        ProviderKeys { tls, ..self }
    }

    /// Why the last fetch has rejected the file of the CAs, if it has.
    pub(in crate::security) fn rejection(&self) -> Option<String> {
        self.tls.as_ref()?.rejection()
    }

    pub(super) fn get(&self) -> Guard<Arc<Vec<VerificationKey>>> {
        self.keys.load()
    }

    /// Fetches the keys whenever that is due, until the future is dropped.
    pub(crate) async fn keep_current(self: Arc<Self>) {
        let mut changes = self.state.subscribe();
        loop {
            let failure = self.refresh().await.err();
            let pause = if failure.is_some() { RETRY_INTERVAL } else { REFRESH_INTERVAL };
            self.end_fetch(failure);
            let is_due = |state: &KeyFetchState| state.due_since.is_some() || state.is_requested;
            let _ = timeout(pause, changes.wait_for(is_due)).await;
            self.state.send_modify(|state| {
                state.due_since.get_or_insert_with(Instant::now);
                state.is_requested = false;
            });
        }
    }

    /// Fetches the keys once.
    pub(crate) async fn refresh(&self) -> Result<(), String> {
        let bytes = net::within(FETCH_TIMEOUT, (self.fetch)()).await?;
        let set = Jwks::parse(&bytes).map_err(|reason| {
            format!("its response {reason}; check that the URL is the provider's `jwks_uri`")
        })?;
        if set.has_only_other_keys() {
            // The provider has dropped the previous keys, maybe because they have leaked.
            self.keys.store(Arc::default());
        }
        let usable = set.public().map_err(|reason| {
            format!("its response {}", &reason[..reason.floor_char_boundary(MAX_REASON_BYTES)])
        })?;

        let old = self.keys.load_full();
        let has_same_ids =
            old.iter().map(|key| &key.kid).eq(usable.keys.iter().map(|key| &key.kid));
        let keys = if has_same_ids {
            usable.keys
        } else {
            tracing::info!(n_keys = usable.keys.len(), "token keys: fetched from {}", self.url);
            keys_of(&self.url, usable)
        };
        self.keys.store(Arc::new(keys));
        Ok(())
    }

    /// Lets the waiting logins go on, and logs a failure or a recovery once.
    fn end_fetch(&self, failure: Option<String>) {
        let previous = self.problem();
        self.state.send_modify(|state| {
            state.due_since = None;
            state.failure = failure;
        });
        match self.problem() {
            problem if problem == previous => {}
            Some(problem) => tracing::warn!("this server has a problem: {problem}"),
            None => tracing::info!("token keys: {} sends its keys again", self.url),
        }
    }

    /// Has the keys fetched at once, or after the fetch that is running.
    pub(crate) fn request_fetch(&self) {
        self.state.send_modify(|state| state.is_requested = true);
    }

    /// Asks for a fetch on behalf of a login whose key is unknown, unless a login has caused one too recently. The
    /// future waits while a fetch is running, and returns whether the keys are then newer than the login.
    pub(super) fn fetch_for_login(&self) -> impl Future<Output = bool> + Send + use<> {
        let has_caused_fetch = self.state.send_if_modified(|state| {
            let is_allowed = state.due_since.is_none()
                && state.last_login_fetch.is_none_or(|last| last.elapsed() >= MIN_LOGIN_INTERVAL);
            if is_allowed {
                state.due_since = Some(Instant::now());
                state.last_login_fetch = state.due_since;
            }
            is_allowed
        });
        let due_since = self.state.borrow().due_since;
        let mut changes = self.state.subscribe();
        async move {
            let Some(due_since) = due_since else { return false };
            let ended = changes.wait_for(|state| state.due_since.is_none());
            let ended = timeout_at(due_since + MAX_LOGIN_WAIT, ended).await;
            has_caused_fetch && matches!(ended, Ok(Ok(state)) if state.failure.is_none())
        }
    }

    /// Says why the last fetch has failed, and what that means for clients.
    pub(crate) fn problem(&self) -> Option<String> {
        let failure = self.state.borrow().failure.clone()?;
        let effect = if self.get().is_empty() {
            "it rejects that provider's tokens until a fetch succeeds"
        } else {
            "it keeps the last keys, which a restart would lose"
        };
        Some(format!("it can't fetch the token keys from {} ({failure}), so {effect}", self.url))
    }
}

impl fmt::Debug for ProviderKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProviderKeys").field("url", &self.url).finish_non_exhaustive()
    }
}
