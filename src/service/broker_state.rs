//! What a Kafka broker has to know about its node without delay, and the notification when that changes.

use std::future::pending;

use tokio::sync::watch;

/// The state of a node, as its clients are affected by it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BrokerState {
    /// The term in which the node leads.
    pub(crate) leading_term: Option<u64>,
    /// Whether it has lost its quorum as the leader, or was removed. Only other nodes can name the leader then.
    pub(crate) is_cut_off: bool,
    /// The protocol of the oldest other node that Kafka's clients may move to, if it serves fewer API versions.
    pub(crate) older_protocol: Option<u32>,
}

/// Watches a node's state. The default is for a standalone server, where nothing changes.
#[derive(Debug, Default)]
pub(crate) struct BrokerWatch(Option<watch::Receiver<BrokerState>>);

impl BrokerWatch {
    pub(crate) fn new(state: &watch::Sender<BrokerState>) -> BrokerWatch {
        BrokerWatch(Some(state.subscribe()))
    }

    pub(crate) fn current(&self) -> BrokerState {
        self.0.as_ref().map(|state| *state.borrow()).unwrap_or_default()
    }

    /// Waits for a change that this watch hasn't seen, and returns the new state.
    pub(crate) async fn changed(&mut self) -> BrokerState {
        if let Some(state) = &mut self.0
            && state.changed().await.is_ok()
        {
            return *state.borrow_and_update();
        }
        pending().await
    }

    /// Returns once the node is cut off, which it may be already.
    pub(crate) async fn cut_off(&mut self) {
        if !self.current().is_cut_off {
            self.newly_cut_off().await;
        }
    }

    /// Returns when the node is cut off by a change that this watch hasn't seen.
    pub(crate) async fn newly_cut_off(&mut self) {
        while !self.changed().await.is_cut_off {}
    }
}
