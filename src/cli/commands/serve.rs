//! `proglog serve`: serves the default log and the named logs of a directory over HTTP, gRPC and Kafka's protocol,
//! standalone or as a node of a cluster, until a signal asks it to stop.

mod address;
mod advertised_address;
mod args;
mod binder;
mod bound_addresses;
mod bucket_args;
mod check_config;
mod cluster_args;
mod disk_args;
mod embedding;
mod file_modes;
mod http_origin;
mod interface;
mod kafka_args;
mod kafka_security;
mod known_node;
mod limit_args;
mod listen_args;
mod log_opener;
mod logs_args;
mod packer_args;
mod probe_port;
mod reload;
mod retention_args;
mod runtime;
mod scrub_args;
mod security_args;
mod service_manager;
mod serving;
mod unused_flags;

use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::net::TcpListener;

pub(super) use self::address::ListenAddress;
pub(crate) use self::args::ServeArgs;
use self::binder::Binder;
use self::bound_addresses::BoundAddresses;
use self::cluster_args::ClusterNode;
pub(super) use self::embedding::{DevMode, Embedding, ReadyAddresses};
pub(super) use self::interface::CANNOT_LISTEN;
use self::interface::Interface;
use self::listen_args::Ports;
use self::log_opener::{ClusterOpener, LocalOpener, LogOpener, Opened};
use self::probe_port::ProbePort;
use self::service_manager::Notifier;
use self::serving::Serving;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::copy_time;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::{Failure, failed};
use crate::cli::reporting::logging::LIFECYCLE;
use crate::cli::reporting::streams;
use crate::cli::system::{file_limit, log_dir, unfinished_copy};
use crate::cluster::{NodeConfig, NodeLimits, ServerParts};
use crate::log::{LogConfig, SyncPolicy};
use crate::platform;
use crate::security::tls::ServerTls;
use crate::server::{
    self, ExtraListeners, Protection, Server, ServerConfig, Shutdown, ShutdownTrigger,
};
use crate::service::vitals::{ScrubState, Vitals};
use crate::service::{
    self, BucketTask, DiskWatch, LocalLogSetConfig, LogRegistry, Logs, Packing, ProgressNote,
    ScrubThread, ServedBucket, ServiceError,
};
use crate::telemetry::Metrics;

/// Serves until a signal comes, then shuts down gracefully.
pub(crate) fn run(
    args: ServeArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    start(args, None, context, out)
}

/// Serves until the `embedding` asks for the shutdown.
pub(super) fn run_embedded(
    args: ServeArgs,
    embedding: &Embedding,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    start(args, Some(embedding), context, out).map(drop)
}

/// Checks the flags, listens, and serves.
fn start(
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
    config.http_host = args.listen.http_host();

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

    let parts = unused_flags::Parts {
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
    file_modes::close_new(&args);

    let notifier = if embedding.is_some() { Notifier::default() } else { Notifier::from_env() };
    let n_waiting =
        if args.security.has_custom_model() { config.max_connections * n_interfaces } else { 0 };
    let runtime = runtime::start(n_waiting).map_err(|error| failed("start the runtime", &error))?;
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
            reload::start_without_signal(config.protection.clone());
            (embedding.trigger.clone(), embedding.shutdown.clone())
        }
        None => watch_signals(&config.protection, notifier)?,
    };

    let metrics = Arc::new(Metrics::new());
    watch(&metrics, &config.protection);
    let progress = ProgressNote::default();
    let scrub = Arc::new(ScrubState::load(&context.dir, args.scrub.interval(), node.is_some()));
    let vitals = watch_vitals(args, &config.protection, &scrub, &metrics);
    let logs = LogRegistry::starting(progress.clone(), node.is_some());
    let logs = Arc::new(logs.with_vitals(Arc::clone(&vitals)));
    let server = |config| Server::new(Arc::clone(&logs), config).with_metrics(Arc::clone(&metrics));

    let addresses = BoundAddresses::of(&ports, &vitals)?;
    let node = node.zip(ports.peers.take());
    let opening = Opening { args, context, ports: &ports, metrics: &metrics, progress: &progress };
    let opener = opening.opener(disk, node, bucket, vitals);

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
        file_modes::close_existing(args, &context.dir).await;
        tasks.start(opened.logs().clone(), args, &metrics, scrub)?;
        use_stored_access(&logs.vitals, opened);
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
fn use_stored_access(vitals: &Vitals, opened: &Opened) {
    if let Some(trust) = vitals.guard.as_ref().and_then(|guard| guard.access_trust()) {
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
fn watch_vitals(
    args: &ServeArgs,
    protection: &Protection,
    scrub: &Arc<ScrubState>,
    metrics: &Metrics,
) -> Arc<Vitals> {
    if !args.scrub.no_repair {
        scrub.repairs.turn_on();
    }
    let vitals = Arc::new(Vitals {
        scrub: Some(Arc::clone(scrub)),
        safeguards: args.security.safeguards(),
        has_registry: args.registry,
        tls: protection.tls.clone(),
        guard: protection.guard.clone(),
        providers: protection.providers().to_vec(),
        ..Vitals::default()
    });
    tokio::spawn(Arc::clone(&vitals.waits).probe_runtime());
    tokio::spawn(Arc::clone(&vitals.waits).log_problems());
    Arc::clone(&vitals).export(metrics);
    vitals
}

/// Lets SIGINT and SIGTERM request the shutdown, and SIGHUP a reload.
fn watch_signals(
    protection: &Protection,
    notifier: &Notifier,
) -> Result<(ShutdownTrigger, Shutdown), Failure> {
    let (trigger, shutdown) = server::shutdown();
    server::watch_signals(trigger.clone(), streams::flush_stderr)
        .and_then(|()| reload::start(protection.clone(), notifier.clone()))
        .map_err(|error| failed("watch for signals", &error))?;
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
    /// Chooses how the logs are opened. `node` has the listener for peers, and is `None` for a standalone server.
    fn opener(
        self,
        disk: DiskWatch,
        node: Option<(ClusterNode<'_>, TcpListener)>,
        bucket: Option<Arc<ServedBucket>>,
        vitals: Arc<Vitals>,
    ) -> LogOpener {
        let Opening { args, context, ports, metrics, progress } = self;
        let observer = Some(service::observer(metrics, progress.clone()));
        let log_config = LogConfig { observer, ..args.log.to_config() };
        let dir = context.dir.clone();
        let retention = args.retention.to_retention();
        let packing = Packing { is_eager: args.dev.is_some(), ..args.packer.to_packing() };
        let limits =
            LocalLogSetConfig { packing, ..args.logs.to_config(retention, file_limit::raise()) };

        match node {
            Some((node, listener)) => {
                let advertised = args.listen.advertised(ports);
                let config = node.to_config(dir, log_config, &listener, advertised);
                let progress = progress.clone();
                let config = NodeConfig { progress, watermarks: disk.watermarks, ..config };
                if let Some(tls) = &config.tls {
                    metrics.watch_peer_certificate(expiry(Arc::clone(&tls.server)));
                }
                let mut limits = NodeLimits::of(&limits, args.logs.wal_bytes);
                limits.has_stored_access = args.security.stored_access;
                let metrics = Arc::clone(metrics);
                let kafka = kafka_args::addresses(&ports.kafka);
                let opener = ClusterOpener {
                    listener,
                    config,
                    limits,
                    metrics,
                    retention,
                    packing,
                    parts: ServerParts { kafka, bucket, vitals, size_limit: retention.max_bytes },
                };
                LogOpener::Cluster(Box::new(opener))
            }
            None => {
                let config = log_config;
                let metrics = Arc::clone(metrics);
                let has_kafka = !ports.kafka.is_empty();
                let scrub = vitals.scrub.clone();
                let opener =
                    LocalOpener { dir, config, metrics, disk, limits, has_kafka, scrub, bucket };
                LogOpener::Local(Box::new(opener))
            }
        }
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
