//! Tests that a request takes only one read index, however many groups, topics or partitions it names. A request that
//! creates topics takes one more afterwards.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use super::respond;
use crate::log::access::{AccessChange, AccessOutcome};
use crate::log::copies::restore::RestoreStep;
use crate::log::{
    Catalog, Change, CursorStatus, Log, LogConfig, LogId, LogName, LogSettings, Offset,
    ProducerEpoch, TopicAction, TopicChange, TransactionChange,
};
use crate::server::ServerConfig;
use crate::server::caller::Caller;
use crate::server::kafka::broker::{Broker, Endpoint, TopicDefaults};
use crate::server::kafka::call::{Call, KafkaClientInfo};
use crate::server::kafka::connection::DecodedRequest;
use crate::server::kafka::watched::Watched;
use crate::service::{
    Backend, BucketAction, BucketStatus, Limits, LocalLogSetConfig, LogCopy, LogRegistry, LogTable,
    Logs, Reply, Retention, ServiceError,
};
use crate::telemetry::Metrics;
use crate::testing::standalone::LocalLogSet;
use crate::wire::kafka::api_key::ApiKey;
use crate::wire::kafka::request::{Header, Request};
use crate::wire::kafka::writer::Writer;

/// The names of topics. They are also used as the names of groups that don't exist.
const NAMES: [&str; 3] = ["a", "b", "c"];

/// Wraps a standalone server's backend so that it is treated like a cluster's, and counts the calls that would take a
/// read index in a cluster.
struct Counting {
    backend: Arc<dyn Backend>,
    n_reads: AtomicUsize,
}

impl Backend for Counting {
    fn read_barrier(&self) -> Reply<'_, Arc<Catalog>> {
        self.n_reads.fetch_add(1, Ordering::Relaxed);
        self.backend.read_barrier()
    }

    fn ask_bucket(&self, action: BucketAction) -> Reply<'_, BucketStatus> {
        self.backend.ask_bucket(action)
    }

    fn unready(&self) -> Option<ServiceError> {
        self.backend.unready()
    }

    fn wait_for_readiness(&self, is_ready: bool) -> BoxFuture<'_, ()> {
        self.backend.wait_for_readiness(is_ready)
    }

    fn is_replicated(&self) -> bool {
        true
    }

    fn default_retain_deletes(&self) -> Option<Duration> {
        self.backend.default_retain_deletes()
    }

    fn default_retention(&self) -> Retention {
        self.backend.default_retention()
    }

    fn table(&self) -> Arc<dyn LogTable> {
        self.backend.table()
    }

    fn coordinator(&self) -> &Arc<crate::service::TransactionCoordinator> {
        self.backend.coordinator()
    }

    fn limits(&self) -> Limits {
        self.backend.limits()
    }

    fn cached_catalog(&self) -> Option<Arc<Catalog>> {
        self.backend.cached_catalog()
    }

    fn log(self: Arc<Self>, name: &LogName, id: LogId) -> Reply<'_, Arc<dyn LogCopy>> {
        Arc::clone(&self.backend).log(name, id)
    }

    fn commit(&self, change: Change) -> Reply<'_, Vec<CursorStatus>> {
        self.backend.commit(change)
    }

    fn commit_access(&self, change: AccessChange) -> Reply<'_, Vec<AccessOutcome>> {
        self.backend.commit_access(change)
    }

    fn restore(&self, step: RestoreStep) -> Reply<'_, ()> {
        self.backend.restore(step)
    }

    fn change_topic(&self, change: TopicChange) -> Reply<'_, ()> {
        self.backend.change_topic(change)
    }

    fn commit_as_leader(&self, term: u64, change: Change) -> Reply<'_, ()> {
        self.backend.commit_as_leader(term, change)
    }

    fn change_transaction(
        &self,
        term: Option<u64>,
        id: String,
        change: TransactionChange,
    ) -> Reply<'_, Option<ProducerEpoch>> {
        self.backend.change_transaction(term, id, change)
    }

    fn sync_before<'a>(&'a self, name: &'a LogName, id: LogId, offset: Offset) -> Reply<'a, ()> {
        self.backend.sync_before(name, id, offset)
    }

    fn delete_records<'a>(
        &'a self,
        log: &'a (LogName, LogId),
        before: Offset,
    ) -> Reply<'a, Offset> {
        self.backend.delete_records(log, before)
    }

    fn evict<'a>(&'a self, term: u64, log: &'a (LogName, LogId), before: Offset) -> Reply<'a, ()> {
        self.backend.evict(term, log, before)
    }

    fn disk_percent(&self) -> Option<u8> {
        self.backend.disk_percent()
    }

    fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) -> Reply<'_, ()> {
        self.backend.run_blocking(work)
    }
}

/// Requests about all [`NAMES`], with their versions. None changes anything.
fn requests() -> Vec<(ApiKey, i16, Writer)> {
    const TOPIC: i8 = 2;
    const UNKNOWN_PARTITION: i32 = 7;
    let request = |api, version, before: &[u8], rest: fn(&mut Writer) -> &mut Writer| {
        let mut body = Writer::bare();
        body.raw(before).array(NAMES, |out, name| {
            let is_resource = matches!(api, ApiKey::IncrementalAlterConfigs);
            rest(if is_resource { out.i8(TOPIC) } else { out }.string(name))
        });
        // A timeout, and `validate_only`, where the API has them.
        body.raw(&[1; 5]);
        (api, version, body)
    };
    // Only flexible versions can name several groups. These bytes are the header's tagged fields, and two groups that
    // ask for all their offsets.
    let mut offset_fetch = Writer::bare();
    offset_fetch.raw(b"\0\x03\x02a\0\0\x02b\0\0\0\0");
    vec![
        request(ApiKey::DescribeGroups, 0, &[], |out| out),
        request(ApiKey::DeleteGroups, 0, &[], |out| out),
        (ApiKey::OffsetFetch, 8, offset_fetch),
        request(ApiKey::CreateTopics, 2, &[], |out| out.i32(1).i16(1).count(0).count(0)),
        request(ApiKey::CreatePartitions, 0, &[], |out| out.i32(2).count(0)),
        request(ApiKey::IncrementalAlterConfigs, 0, &[], |out| out.count(0)),
        request(ApiKey::DeleteRecords, 0, &[], |out| out.count(1).i32(UNKNOWN_PARTITION).i64(0)),
        request(ApiKey::ListOffsets, 1, &[0; 4], |out| out.count(1).i32(UNKNOWN_PARTITION).i64(-1)),
    ]
}

/// Requests that create three topics each.
fn creations() -> [(ApiKey, i16, Writer); 2] {
    let mut create = Writer::bare();
    create.array(["d", "e", "f"], |out, name| out.string(name).i32(1).i16(1).count(0).count(0));
    create.i32(1000).bool(false);
    let mut metadata = Writer::bare();
    metadata.array(["g", "h", "i"], |out, name| out.string(name)).bool(true);
    [(ApiKey::CreateTopics, 2, create), (ApiKey::Metadata, 4, metadata)]
}

#[tokio::test]
async fn a_request_takes_one_read_index() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = Log::open(dir.path(), LogConfig::default()).expect("a log");
    let logs = LocalLogSet::start(log, LocalLogSetConfig::default(), None).expect("threads");
    let registry = Arc::new(LogRegistry::default());
    logs.offer(&registry);
    let backend = Arc::clone(&registry.set().expect("open").backend);
    let counting = Arc::new(Counting { backend, n_reads: AtomicUsize::new(0) });
    let set = &Logs { backend: Arc::clone(&counting) as _ };
    let settings = LogSettings::default();
    for name in NAMES.map(|name| LogName::new(name).expect("a name")) {
        let action = TopicAction::Create { n_partitions: 1, settings };
        set.change_topic(TopicChange::new(&name, action)).await.expect("created");
    }
    let topics = TopicDefaults {
        n_partitions: 1,
        auto_create: true,
        compresses_fetches: true,
        settings,
        syncs_appends: true,
        ignores_durability: false,
        max_timestamp_ahead: None,
    };
    let config = Arc::new(ServerConfig::for_records_of(1000));
    let broker = &Broker::new(registry, config, topics, <_>::default(), &Metrics::default());
    let endpoint = Endpoint { address: "localhost:1".into(), is_external: false, security: None };
    let client =
        &KafkaClientInfo { address: ([127, 0, 0, 1], 1).into(), endpoint, certificate: None };
    let caller = &Caller::default();

    let reading = requests().into_iter().map(|request| (request, 1));
    for ((api, version, body), n_reads) in reading.chain(creations().map(|request| (request, 2))) {
        let mut bytes = Writer::bare();
        bytes.i16(api.number()).i16(version).i32(1).string("test").raw(&body.bytes);
        let mut header = Header::default();
        let decoded = DecodedRequest::of(Bytes::from(bytes.bytes), &mut header).expect("a request");
        let Request::Other(request) = decoded.request else { panic!("{api:?} has no handler") };
        let call = Call {
            broker,
            set,
            client,
            connection: <_>::default(),
            caller,
            client_id: "",
            is_kafka_python: false,
            forgets_brokers: false,
            codecs: <_>::default(),
            confirmed: <_>::default(),
        };
        respond(
            &call,
            request,
            &mut Watched::default(),
            &mut <_>::default(),
            &mut header.response(),
        )
        .await;
        assert_eq!(counting.n_reads.swap(0, Ordering::Relaxed), n_reads, "{api:?}");
    }
}
