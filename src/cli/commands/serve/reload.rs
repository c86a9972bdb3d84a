//! Loads the files of keys, certificates, users and policies again when they have changed. It checks the users four
//! times a second, and the others every second and at once after SIGHUP. The keys of identity providers
//! are fetched at their own pace, and after SIGHUP.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::{MissedTickBehavior, interval};

use super::service_manager::Notifier;
use crate::security::{Guard, reload_every};
use crate::server::Protection;

const PERIOD: Duration = Duration::from_secs(1);

/// The users are checked more often, so that a removed user's connections have ended within a second.
const USERS_PERIOD: Duration = Duration::from_millis(250);

/// Starts the checks. They end with the runtime.
pub(super) fn start(protection: Protection, notifier: Notifier) -> io::Result<()> {
    // Catch the signal even if there are no such files, because by default it would end the process.
    spawn(protection, notifier, Some(signal(SignalKind::hangup())?));
    Ok(())
}

/// Starts only the regular checks, for a server whose caller handles the signals.
pub(super) fn start_without_signal(protection: Protection) {
    spawn(protection, Notifier::default(), None);
}

fn spawn(protection: Protection, notifier: Notifier, mut hangup: Option<Signal>) {
    let has_users = |guard: &Arc<Guard>| guard.passwords().users.is_some();
    if let Some(guard) = protection.guard.clone().filter(has_users) {
        tokio::spawn(reload_every(USERS_PERIOD, move || guard.reload_users_if_changed()));
    }
    let providers = protection.providers().to_vec();
    for provider in &providers {
        tokio::spawn(Arc::clone(provider).keep_current());
    }
    tokio::spawn(async move {
        let mut ticks = interval(PERIOD);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => reload(protection.clone()).await,
                Some(()) = async { hangup.as_mut()?.recv().await } => {
                    tracing::info!("SIGHUP: checking the files");
                    notifier.reloading();
                    providers.iter().for_each(|provider| provider.request_fetch());
                    reload(protection.clone()).await;
                    notifier.reloaded();
                }
            }
        }
    });
}

async fn reload(Protection { tls, guard }: Protection) {
    let looked = tokio::task::spawn_blocking(move || {
        // Both reloads log their errors themselves.
        tls.map(|tls| tls.reload_if_changed());
        guard.map(|guard| guard.reload_if_changed());
    });
    if let Err(error) = looked.await {
        tracing::error!(%error, "can't check the files of keys and policies");
    }
}
