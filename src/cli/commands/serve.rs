//! `proglog serve`: serves the default log and the named logs of a directory over HTTP, gRPC and Kafka's protocol,
//! standalone or as a node of a cluster, until a signal asks it to stop.

mod address;
mod args;
mod binder;
mod bound_addresses;
mod check_config;
mod cluster_args;
mod embedding;
mod http_origin;
mod interface;
mod kafka_args;
mod limit_args;
mod listen_args;
mod log_opener;
mod security_args;
mod service_manager;
mod unused_flags;

use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustix::fs::Mode;
use rustix::process::umask;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::{JoinError, JoinHandle, spawn_blocking};
use tokio::time::{MissedTickBehavior, interval, sleep};

use self::binder::Binder;
use self::bound_addresses::BoundAddresses;
use self::cluster_args::ClusterNode;
use self::interface::Interface;
use self::listen_args::Ports;
use self::log_opener::{LogOpener, Opened};
use self::service_manager::Notifier;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::{Failure, failed};
use crate::cli::reporting::logging::LIFECYCLE;
use crate::cli::reporting::{copy_time, streams};
use crate::cli::system::{file_limit, log_dir, unfinished_copy};
use crate::cluster::{NodeConfig, NodeLimits};
use crate::log::{LogConfig, SyncPolicy, keep_others_out};
use crate::platform;
use crate::security::tls::ServerTls;
use crate::security::{Guard, reload_every};
use crate::server::{
    self, ExtraListeners, Listeners, Protection, Server, ServerConfig, Shutdown, ShutdownTrigger,
};
use crate::service::health::{HealthState, ScrubState};
use crate::service::{
    self, BucketTask, DiskWatch, LocalLogSetConfig, LogRegistry, Logs, Packing, ProgressNote,
    ScrubThread, ServedBucket, ServiceError,
};
use crate::telemetry::Metrics;

pub(super) use self::address::ListenAddress;
pub(crate) use self::args::ServeArgs;
pub(super) use self::embedding::{DevMode, Embedding, ReadyAddresses};
pub(super) use self::interface::CANNOT_LISTEN;

/// Checks the flags, listens, and serves until a signal comes, or until the `embedding` asks for the shutdown.
pub(crate) fn run(
    args: ServeArgs,
    embedding: Option<&Embedding>,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    streams::queue_stderr().map_err(|error| failed("start the thread for logging", &error))?;
    let interfaces = args.listen.look_up(args.security.exposure(args.insecure))?;
    let kafka = args.kafka.look_up(&args.security, args.insecure)?;
    let n_interfaces = interfaces.n_for_clients() + kafka.count();
    let mut config = args.limits.to_config(args.log.max_record_bytes, n_interfaces)?;
    config.grace = args.grace;
    config.protection = args.security.load(args.kafka.has_listener_without_sasl())?;
    config.http_names = [&args.security.http_name[..], &args.security.http_origin].concat();
    config.http_host = args.listen.http_addr.host().to_owned();

    let watermarks = args.disk.to_watermarks()?;
    let bucket = args.bucket.open(args.disk.disk_low)?;
    keep_out_of_core_dumps(&config.protection, bucket.is_some());
    let node = args.cluster.to_node(&context.dir, args.log.max_record_bytes)?;
    if node.is_some() && args.log.fsync != SyncPolicy::Always {
        let message = "a cluster always syncs before it acknowledges";
        return Err(Failure::usage(message).hint("leave out --fsync").into());
    }
    let peer_address = node.as_ref().map(ClusterNode::peer_address).transpose()?;
    let peers = node.as_ref().zip(peer_address.as_ref());
    let has_logins = config.protection.demands_identity();
    let peers = peers.map(|(node, address)| node.look_up(address, args.insecure, has_logins));
    let peers = peers.transpose()?;
    let for_clients = args.listen.advertised_by_flags().chain(args.kafka.advertised_by_flags());
    let for_peers = node.as_ref().and_then(ClusterNode::advertised);
    config.advertised = for_clients.chain(for_peers).cloned().collect();

    let parts = unused_flags::EnabledParts {
        has_bucket: bucket.is_some(),
        has_cluster: node.is_some(),
        has_kafka: kafka.count() > 0,
        has_tls: config.protection.tls.is_some(),
    };
    unused_flags::warn(&args.typed, &parts);
    if args.check_config {
        return check_config::run(&args.log, &args.settings, context, out);
    }

    log_dir::check_complete(&context.dir)?;
    unfinished_copy::check_all(&context.dir)?;
    copy_time::check_promoted(&context.dir)?;
    close_new(&args);

    let notifier = if embedding.is_some() { Notifier::default() } else { Notifier::from_env() };
    let n_waiting =
        if args.security.has_custom_model() { config.max_connections * n_interfaces } else { 0 };
    let runtime = start_runtime(n_waiting).map_err(|error| failed("start the runtime", &error))?;
    let served = runtime.block_on(async {
        // Listen first, so that the log isn't touched if a port is taken.
        let mut binder = Binder::new(args.dev.as_ref());
        let mut ports = interfaces.bind(&mut binder)?;
        ports.kafka = kafka.bind(&mut binder)?;
        let extra = binder.finish();
        ports.peers = peers.as_ref().map(Interface::bind).transpose()?;
        let disk = DiskWatch::of_dir(context.dir.clone(), watermarks);
        let startup = Startup { ports, extra, config, disk, node, bucket, embedding };
        serve(startup, &args, context, &notifier, out).await
    });

    // Don't wait for reads that hang on a stalled disk.
    runtime.shutdown_background();
    served
}

/// The parts of a server that are ready before the log is opened.
struct Startup<'a> {
    ports: Ports,
    extra: ExtraListeners,
    config: ServerConfig,
    disk: DiskWatch,
    /// `None` for a standalone server.
    node: Option<ClusterNode<'a>>,
    bucket: Option<Arc<ServedBucket>>,
    embedding: Option<&'a Embedding>,
}

/// Serves from the start. Until the log is open, only probes are served, and other clients are told to retry.
async fn serve(
    Startup { mut ports, extra, config, disk, node, bucket, embedding }: Startup<'_>,
    args: &ServeArgs,
    context: &Context,
    notifier: &Notifier,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let (trigger, mut shutdown) = match embedding {
        Some(embedding) => {
            start_reloading(config.protection.clone(), Notifier::default(), None);
            (embedding.trigger.clone(), embedding.shutdown.clone())
        }
        None => watch_signals(&config.protection, notifier)?,
    };

    let metrics = Arc::new(Metrics::new());
    watch(&metrics, &config.protection);
    let progress = ProgressNote::default();
    let scrub = Arc::new(ScrubState::load(&context.dir, args.scrub.scrub_interval, node.is_some()));
    let health_state = watch_health(args, &config.protection, &scrub, &metrics);
    let logs = LogRegistry::starting(progress.clone(), node.is_some());
    let logs = Arc::new(logs.with_health(Arc::clone(&health_state)));
    let server = |config| Server::new(Arc::clone(&logs), config).with_metrics(Arc::clone(&metrics));

    let addresses = BoundAddresses::of(&ports, &health_state)?;
    let node = node.zip(ports.peers.take());
    let opening = Opening { args, context, ports: &ports, metrics: &metrics, progress: &progress };
    let opener = opening.opener(disk, node, bucket, health_state);

    let probes =
        ports.probes.map(|it| ProbePort::start(server(config.clone()), it, shutdown.clone()));
    let kafka = args.kafka.to_config(ports.kafka, args.topic_defaults());
    let has_kafka = kafka.is_some();
    let server = args.listen.advertise(server(config).with_kafka(kafka), ports.external_grpc);
    let serving = Serving::start(server.with_extra_listeners(extra), ports.clients, has_kafka);
    tokio::spawn(notifier.clone().watchdog());
    tracing::info!(target: LIFECYCLE, "proglog {} is starting", env!("CARGO_PKG_VERSION"));
    tracing::info!("listening, {addresses}; opening the log");

    let mut open = None;
    let mut tasks = Tasks::default();
    let start = async {
        let opened = open.insert(opener.run().await?);
        close_existing(args, &context.dir).await;
        tasks.start(opened.logs().clone(), args, &metrics, scrub)?;
        use_stored_access(&logs.health_state, opened);
        opened.offer(&logs);
        addresses.publish(&context.dir, args.security.has_tls_or_logins());
        notifier.status(&addresses);
        notifier.ready();
        addresses.announce(context, out).await;
        if let Some(embedding) = embedding {
            (embedding.on_ready)(addresses.for_clients());
        }
        anyhow::Ok(())
    };
    let started = tokio::select! {
        started = start => started,
        never = notifier.recovery(&progress) => match never {},
        // Recovery may be interrupted at any time, as by a crash.
        () = shutdown.requested() => Ok(()),
    };
    if started.is_err() {
        trigger.request();
    }

    // Everything is stopped and closed before a failure is returned.
    let served = serving.stop(shutdown, open.as_ref(), notifier, args.grace).await;
    let closed = close(open.as_ref(), tasks).await;
    if let Some(probes) = probes {
        probes.close().await;
    }
    closed?;
    started?;
    served?;
    Ok(Exit::Done)
}

/// Lets the guard use the stored rules and users, if the server has `--stored-access`.
fn use_stored_access(health_state: &HealthState, opened: &Opened) {
    if let Some(trust) = health_state.guard.as_ref().and_then(|guard| guard.access_trust()) {
        opened.logs().connect_access(trust);
    } else if opened.logs().has_stored_access() {
        tracing::warn!(
            "the directory has stored ACL rules or users, which this server ignores; to use them, start it with \
             --stored-access, which needs --acl-policy-file and a login such as --users-file"
        );
    }
}

/// The background work that has to end before the logs are closed.
#[derive(Default)]
struct Tasks {
    uploads: Option<BucketTask>,
    scrub: Option<ScrubThread>,
}

impl Tasks {
    fn start(
        &mut self,
        logs: Logs,
        args: &ServeArgs,
        metrics: &Metrics,
        scrub: Arc<ScrubState>,
    ) -> Result<(), Failure> {
        logs.set_max_transaction_timeout(args.logs.transaction_max_timeout);
        logs.watch_bucket(metrics);
        let scrub = ScrubThread::start(&logs, scrub);
        self.scrub = Some(scrub.map_err(|error| failed("start the thread for the scrub", &error))?);
        self.uploads = logs.start_bucket();
        Ok(())
    }
}

/// Begins to measure the server's own health, and exports it.
fn watch_health(
    args: &ServeArgs,
    protection: &Protection,
    scrub: &Arc<ScrubState>,
    metrics: &Metrics,
) -> Arc<HealthState> {
    if !args.scrub.no_repair {
        scrub.repairs.turn_on();
    }
    let health_state = Arc::new(HealthState {
        scrub: Some(Arc::clone(scrub)),
        safeguards: args.security.safeguards(),
        has_registry: args.registry,
        tls: protection.tls.clone(),
        guard: protection.guard.clone(),
        providers: protection.providers().to_vec(),
        ..HealthState::default()
    });
    tokio::spawn(Arc::clone(&health_state.waits).probe_runtime());
    tokio::spawn(Arc::clone(&health_state.waits).log_problems());
    Arc::clone(&health_state).export(metrics);
    health_state
}

/// Lets SIGINT and SIGTERM request the shutdown, and SIGHUP a reload.
fn watch_signals(
    protection: &Protection,
    notifier: &Notifier,
) -> Result<(ShutdownTrigger, Shutdown), Failure> {
    let (trigger, shutdown) = server::shutdown();
    // Catch SIGHUP even if there are no files to reload, because by default it would end the process.
    let hangup = server::watch_signals(trigger.clone(), streams::flush_stderr)
        .and_then(|()| signal(SignalKind::hangup()))
        .map_err(|error| failed("watch for signals", &error))?;
    start_reloading(protection.clone(), notifier.clone(), Some(hangup));
    Ok((trigger, shutdown))
}

/// What a standalone server and a cluster node both need to open their logs.
struct Opening<'a> {
    args: &'a ServeArgs,
    context: &'a Context,
    ports: &'a Ports,
    metrics: &'a Arc<Metrics>,
    progress: &'a ProgressNote,
}

impl Opening<'_> {
    /// Gathers the settings of the logs. `node` has the listener for peers, and is `None` for a standalone server.
    fn opener(
        self,
        disk: DiskWatch,
        node: Option<(ClusterNode<'_>, TcpListener)>,
        bucket: Option<Arc<ServedBucket>>,
        health_state: Arc<HealthState>,
    ) -> LogOpener {
        let Opening { args, context, ports, metrics, progress } = self;
        let observer = Some(service::observer(metrics, progress.clone()));
        let config = LogConfig { observer, ..args.log.to_config() };
        let dir = context.dir.clone();
        let retention = args.retention.to_retention();
        let packing = Packing { is_eager: args.dev.is_some(), ..args.packer.to_packing() };
        let limits =
            LocalLogSetConfig { packing, ..args.logs.to_config(retention, file_limit::raise()) };

        let node = node.map(|(node, listener)| {
            let advertised = args.listen.advertised(ports);
            let config = node.to_config(dir.clone(), config.clone(), &listener, advertised);
            let progress = progress.clone();
            let config = NodeConfig { progress, watermarks: disk.watermarks, ..config };
            if let Some(tls) = &config.tls {
                metrics.watch_peer_certificate(expiry(Arc::clone(&tls.server)));
            }
            let mut limits = NodeLimits::of(&limits, args.logs.wal_bytes);
            limits.has_stored_access = args.security.stored_access;
            (listener, config, limits)
        });

        let kafka = kafka_args::addresses(&ports.kafka);
        let metrics = Arc::clone(metrics);
        LogOpener { dir, config, limits, disk, bucket, kafka, metrics, health_state, node }
    }
}

/// Stops the scrub, uploads the last changes to the bucket, and closes the log, if it was opened.
async fn close(log: Option<&Opened>, tasks: Tasks) -> Result<(), Failure> {
    if let Some(scrub) = tasks.scrub {
        scrub.stop().await;
    }
    if let Some(uploads) = tasks.uploads {
        uploads.finish().await;
    }
    let Some(log) = log else { return Ok(()) };
    log.close().await.map_err(|error| not_closed(&error))?;
    tracing::info!(target: LIFECYCLE, "stopped; the log is closed");
    Ok(())
}

/// Turns core dumps off if the process has keys in its memory.
fn keep_out_of_core_dumps(protection: &Protection, has_bucket: bool) {
    let has_secrets = has_bucket || protection.tls.is_some() || protection.demands_identity();
    if !has_secrets {
        return;
    }
    if let Err(error) = platform::disable_core_dumps() {
        tracing::warn!(%error, "if the process crashes, its keys may be in a core dump");
    }
}

/// Registers metrics for dropped lines, for denied requests and for the certificate's expiry.
fn watch(metrics: &Metrics, protection: &Protection) {
    metrics.watch_dropped_lines(streams::n_dropped_lines);
    if let Some(guard) = &protection.guard {
        let denying = Arc::clone(guard);
        let authenticating = Arc::clone(guard);
        metrics
            .watch_denials(move || denying.n_denied(), move || authenticating.n_unauthenticated());
    }
    if let Some(tls) = protection.tls.clone() {
        metrics.watch_certificate(expiry(tls));
    }
}

/// When the certificate expires that is in force at each call.
fn expiry(tls: Arc<ServerTls>) -> impl Fn() -> Option<SystemTime> {
    move || {
        let since_epoch = Duration::from_secs(u64::try_from(tls.not_after()).ok()?);
        UNIX_EPOCH.checked_add(since_epoch)
    }
}

fn not_closed(error: &ServiceError) -> Failure {
    let message = format!("closing the log failed: {error}");
    Failure::new(error.code.clone(), message).exit(Exit::Failed).hint(error.hint())
}

// Serves clients until a signal comes, and stops in the order that hurts them least: a leader hands over first, so
// that the cluster never waits for this server's slow clients.

/// The time to hand over, and to sync and close the log, which the service manager is asked to allow beyond the
/// grace period.
const CLOSING: Duration = Duration::from_secs(60);

/// How long a server goes on serving after it has transferred its leadership. Kafka's clients use only the leader: they
/// get an error, and then ask which node leads now.
const REDIRECT_TIME: Duration = Duration::from_secs(1);

/// A server that accepts clients.
struct Serving {
    task: JoinHandle<()>,
    /// Closes the listeners, and begins the grace period.
    drain: ShutdownTrigger,
    has_kafka: bool,
}

impl Serving {
    fn start(server: Server, listeners: Listeners, has_kafka: bool) -> Serving {
        let (drain, draining) = server::shutdown();
        Serving { task: tokio::spawn(server.run(listeners, draining)), drain, has_kafka }
    }

    /// Waits for the `shutdown`, notifies the service manager, and returns when the last request is finished.
    async fn stop(
        mut self,
        mut shutdown: Shutdown,
        logs: Option<&Opened>,
        notifier: &Notifier,
        grace: Duration,
    ) -> Result<(), JoinError> {
        let early = tokio::select! {
            biased;
            () = shutdown.requested() => None,
            ended = &mut self.task => Some(ended),
        };
        notifier.stopping();
        notifier.extend_timeout(grace.saturating_add(CLOSING));
        if let Some(ended) = early {
            return ended;
        }
        if let Some(logs) = logs
            && logs.hand_over().await
            && self.has_kafka
        {
            sleep(REDIRECT_TIME).await;
        }
        self.drain.request();
        self.task.await
    }
}

// The port of `--health-addr`. It serves probes from before the log is opened until it is closed.

/// The port, while it is open. Dropping it closes it, too.
struct ProbePort {
    end: ShutdownTrigger,
    serving: JoinHandle<()>,
}

impl ProbePort {
    /// Starts serving on `listener`. `/readyz` fails once `shutdown` is requested.
    fn start(server: Server, listener: TcpListener, shutdown: Shutdown) -> ProbePort {
        let (trigger, end) = server::shutdown();
        let serving = tokio::spawn(server.run_probes(listener, shutdown, end));
        ProbePort { end: trigger, serving }
    }

    /// Closes the port once the probes in flight have finished.
    async fn close(self) {
        self.end.request();
        if let Err(error) = self.serving.await {
            tracing::warn!(%error, "the port for probes ended early");
        }
    }
}

// Loads the files of keys, certificates, users and policies again when they have changed. It checks the users four
// times a second, and the others every second and at once after SIGHUP. The keys of identity providers
// are fetched at their own pace, and after SIGHUP.

const PERIOD: Duration = Duration::from_secs(1);

/// The users are checked more often, so that a removed user's connections have ended within a second.
const USERS_PERIOD: Duration = Duration::from_millis(250);

/// Starts the checks, which end with the runtime. `hangup` is `None` for a server whose caller handles the signals.
fn start_reloading(protection: Protection, notifier: Notifier, mut hangup: Option<Signal>) {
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

/// Tokio's default for work that blocks.
const MAX_BLOCKING_THREADS: usize = 512;

/// Enough for all interfaces at the default `--max-connections`. A thread takes four memory mappings, and by default
/// Linux allows a process 65,530.
const MAX_WAITING_THREADS: usize = 3 * 4096;

/// Starts a runtime in which `n_waiting` tasks can each block a thread, as checks against a custom ACL do while they
/// wait for their turn. If they took all threads, none would be left to run the other tasks. A thread is started only
/// when it is needed.
fn start_runtime(n_waiting: usize) -> io::Result<Runtime> {
    let max_threads = MAX_BLOCKING_THREADS + n_waiting.min(MAX_WAITING_THREADS);
    Builder::new_multi_thread().max_blocking_threads(max_threads).enable_all().build()
}

// Keeps the machine's other users out of the files of a server with logins. The files' group keeps its access.

/// Takes effect for the files that this process creates from now on.
fn close_new(args: &ServeArgs) {
    // The command of `dev` would inherit the umask. That server's new files get the mode of the existing ones.
    if args.security.has_private_files() && args.dev.is_none() {
        let before = umask(Mode::RWXO);
        umask(before | Mode::RWXO);
    }
}

/// Changes the files that exist, once the server holds their lock. A file system without modes, or a file of another
/// owner, stops no start.
async fn close_existing(args: &ServeArgs, dir: &Path) {
    if !args.security.has_private_files() {
        return;
    }
    let dir = dir.to_owned();
    if let Ok(Err(error)) = spawn_blocking(move || keep_others_out(&dir)).await {
        tracing::warn!(
            "other users of this machine may be able to read the log: {error}; have its owner run `chmod o-rwx` on \
             it, or start the server with --keep-file-modes"
        );
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, mpsc};
    use std::time::Duration;

    use tokio::runtime::Handle;
    use tokio::sync::Semaphore;
    use tokio::task::block_in_place;

    use super::*;

    #[test]
    fn tasks_are_served_while_more_than_tokios_default_block_a_thread() {
        let n_cores = std::thread::available_parallelism().map_or(1, usize::from);
        let n_waiting = MAX_BLOCKING_THREADS + n_cores + 1;
        let runtime = start_runtime(n_waiting).expect("a runtime");
        let turns = Arc::new(Semaphore::new(0));
        let (started, has_started) = mpsc::channel();
        for _ in 0..n_waiting {
            let turns = Arc::clone(&turns);
            let started = started.clone();
            runtime.spawn(async move {
                let _ = started.send(());
                block_in_place(|| drop(Handle::current().block_on(turns.acquire())));
            });
        }
        let are_served =
            (0..n_waiting).all(|_| has_started.recv_timeout(Duration::from_secs(30)).is_ok());
        turns.close();
        assert!(are_served);
    }
}
