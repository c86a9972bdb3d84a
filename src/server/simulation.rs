//! Kafka's protocol on a simulated network, for the project's own tests.

use std::io;
use std::sync::Arc;

use turmoil::net::TcpListener;

use super::connection::connection_slots::ConnectionSlots;
use super::connection::slot_holder::SlotHolder;
use super::kafka::{self, Broker, Endpoint, KafkaClientInfo, TopicDefaults};
use super::{ServerConfig, shutdown};
use crate::log::{LogConfig, LogSettings};
use crate::service::LogRegistry;
use crate::telemetry::Metrics;

/// Serves until the listener fails.
pub(crate) async fn serve_kafka(listener: TcpListener, logs: LogRegistry) -> io::Result<()> {
    let topics = TopicDefaults {
        n_partitions: 1,
        auto_create: false,
        compresses_fetches: true,
        settings: LogSettings::default(),
        syncs_appends: true,
        ignores_durability: false,
        max_timestamp_ahead: None,
    };
    let config = Arc::new(ServerConfig::for_records_of(LogConfig::default().max_record_bytes));
    let broker =
        Arc::new(Broker::new(Arc::new(logs), config, topics, <_>::default(), &Metrics::default()));
    let coordinator = Arc::clone(&broker);
    tokio::spawn(async move { coordinator.coordinate().await });

    let endpoint = Endpoint {
        address: listener.local_addr()?.to_string().into(),
        is_external: false,
        security: None,
    };
    let (_trigger, shutdown) = shutdown();
    loop {
        let (stream, address) = listener.accept().await?;
        let client = KafkaClientInfo { address, endpoint: endpoint.clone(), certificate: None };
        let slots = ConnectionSlots::new(2, 0);
        let slots = SlotHolder::new(slots.claim().slot().await, slots.claim().slot().await);
        let broker = Arc::clone(&broker);
        let shutdown = shutdown.clone();
        tokio::spawn(async move { kafka::serve(stream, &broker, &client, &slots, shutdown).await });
    }
}
