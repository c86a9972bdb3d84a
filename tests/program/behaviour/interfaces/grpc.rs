//! The gRPC service `Logs`, as a generated client calls it.

use std::collections::VecDeque;

use proglog::log::{CursorStatus, CursorUpdate, Expected, LogSettings};
use proglog::testing::wire::v1::logs_client::LogsClient;
use proglog::testing::wire::v1::{self, cursor_update};
use prost::Message;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Response, Status, Streaming};
use tonic_types::StatusExt;

use super::{
    Ack, Coded, Conditions, Cursor, Feature, Groups, Interface, Sender, Setting, Summary, Tail,
    Target, Topics, block_on,
};

/// Messages of proto/log/v1/log.proto that `wire::v1` lacks, or has without their newer fields.
#[derive(Clone, Message)]
struct ProduceBatchRequest {
    #[prost(message, repeated, tag = "1")]
    records: Vec<v1::Record>,
    #[prost(uint64, optional, tag = "2")]
    expected_offset: Option<u64>,
    #[prost(message, optional, tag = "3")]
    producer: Option<v1::Producer>,
}

#[derive(Clone, Message)]
struct ProduceBatchResponse {
    #[prost(uint64, tag = "1")]
    first_offset: u64,
    #[prost(uint64, tag = "2")]
    last_offset: u64,
    #[prost(bool, tag = "4")]
    duplicate: bool,
}

#[derive(Clone, Message)]
struct TruncateLogRequest {
    #[prost(string, tag = "1")]
    log: String,
    #[prost(string, tag = "2")]
    log_id: String,
    #[prost(uint64, tag = "3")]
    before: u64,
}

#[derive(Clone, Message)]
struct TruncateLogResponse {
    #[prost(uint64, tag = "1")]
    lowest_offset: u64,
}

pub(crate) struct Grpc(Channel);

fn code(status: Status) -> String {
    let info = status.get_details_error_info();
    info.unwrap_or_else(|| panic!("no stable code: {status:?}")).reason.to_lowercase()
}

fn call<T>(work: impl Future<Output = Result<Response<T>, Status>>) -> Coded<T> {
    block_on(work).map(Response::into_inner).map_err(code)
}

/// Returns a request that names its log in the metadata.
fn about<T>(log: &Target, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("proglog-log", log.name.parse().expect("ASCII"));
    if let Some(id) = &log.id {
        request.metadata_mut().insert("proglog-log-id", id.parse().expect("ASCII"));
    }
    request
}

fn name_and_id(log: &Target) -> (String, String) {
    (log.name.clone(), log.id.clone().unwrap_or_default())
}

fn summary(log: v1::LogSummary) -> Summary {
    Summary {
        name: log.name,
        id: log.log_id,
        settings: log.settings.unwrap_or_default().into(),
        bounds: (log.lowest_offset, log.next_offset),
    }
}

fn set_and_unset(Setting(name, value): Setting) -> (Option<v1::LogSettings>, Vec<String>) {
    let of = |field: &str| value.filter(|_| field == name);
    let settings = Some(v1::LogSettings {
        retain_age_ms: None,
        retain_bytes: of("retain_bytes"),
        segment_bytes: of("segment_bytes"),
        max_record_bytes: of("max_record_bytes"),
        ..Default::default()
    });
    let unset = Vec::from_iter(value.is_none().then(|| name.to_owned()));
    (settings, unset)
}

fn cursors(cursors: Vec<v1::Cursor>) -> Vec<Cursor> {
    cursors.into_iter().map(|cursor| CursorStatus::from(cursor).into()).collect()
}

fn cursor_update((log, update): &(Target, CursorUpdate)) -> v1::CursorUpdate {
    let (log, log_id) = name_and_id(log);
    let expected = match update.expected {
        Expected::Absent => Some(cursor_update::Expected::ExpectNone(true)),
        Expected::At(offset) => Some(cursor_update::Expected::ExpectedOffset(offset.0)),
        _ => None,
    };
    let CursorUpdate { name: cursor, offset, note, hold, .. } = update.clone();
    v1::CursorUpdate { log, log_id, cursor, offset: offset.0, expected, note, hold }
}

impl Grpc {
    pub(crate) fn new(address: &str) -> Grpc {
        let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("an address");
        Grpc(block_on(endpoint.connect()).expect("connected"))
    }

    fn client(&self) -> LogsClient<Channel> {
        LogsClient::new(self.0.clone())
    }

    pub(super) fn unary<In, Out>(&self, method: &str, request: Request<In>) -> Coded<Out>
    where
        In: Message + 'static,
        Out: Message + Default + 'static,
    {
        let path = format!("/log.v1.Logs/{method}").parse().expect("a path");
        let mut client = tonic::client::Grpc::new(self.0.clone());
        block_on(client.ready()).expect("a connection");
        call(client.unary(request, path, tonic_prost::ProstCodec::default()))
    }

    fn consume(
        &self,
        log: &Target,
        offset: u64,
        end_offset: Option<u64>,
    ) -> Coded<Streaming<v1::ConsumeBatchResponse>> {
        let follow = end_offset.is_none();
        let request = v1::ConsumeBatchRequest { offset, end_offset, follow, ..Default::default() };
        call(self.client().consume_batch(about(log, request)))
    }
}

impl Interface for Grpc {
    fn lacks(&self) -> &'static [(Feature, &'static str)] {
        &[]
    }

    fn groups(&self) -> &dyn Groups {
        self
    }

    fn append(&self, log: &Target, values: &[&[u8]], conditions: Conditions) -> Coded<Ack> {
        let Conditions { expected_offset, sender, not_before } = conditions;
        let record =
            |value: &&[u8]| v1::Record { value: value.to_vec().into(), ..Default::default() };
        let records = values.iter().map(record).collect();
        let mut request =
            about(log, ProduceBatchRequest { records, expected_offset, producer: None });
        match sender {
            Some(Sender::Producer { id, epoch, sequence }) => {
                let id = id.to_string().into();
                let producer = v1::Producer { id, epoch: epoch.into(), sequence, not_before };
                request.get_mut().producer = Some(producer);
            }
            Some(Sender::Key(key)) => {
                drop(request.metadata_mut().insert("idempotency-key", key.into()))
            }
            None => {}
        }
        let response: ProduceBatchResponse = self.unary("ProduceBatch", request)?;
        let offsets = (response.first_offset, response.last_offset);
        Ok(Ack { offsets, is_duplicate: response.duplicate })
    }

    fn read(&self, log: &Target, offset: u64) -> Coded<Vec<u8>> {
        let response = call(self.client().consume(about(log, v1::ConsumeRequest { offset })))?;
        Ok(response.record.expect("a record").value.to_vec())
    }

    fn range(&self, log: &Target, from: u64, to: u64) -> Coded<Vec<(u64, Vec<u8>)>> {
        let mut stream = self.consume(log, from, Some(to))?;
        let mut records = Vec::new();
        while let Some(message) = block_on(stream.message()).map_err(code)? {
            records.extend(message.records.iter().map(|it| (it.offset, it.value.to_vec())));
        }
        Ok(records)
    }

    fn tail(&self, log: &Target, from: u64) -> Tail<'_> {
        let mut stream = self.consume(log, from, None).expect("a stream");
        let mut received = VecDeque::new();
        Box::new(move || {
            while received.is_empty() {
                let message = block_on(stream.message()).map_err(code)?;
                received.extend(message.expect("no end").records);
            }
            Ok(received.pop_front().expect("a record").value.to_vec())
        })
    }

    fn bounds(&self, log: &Target) -> Coded<(u64, u64)> {
        let response = call(self.client().get_log(about(log, v1::GetLogRequest::default())))?;
        Ok((response.lowest_offset, response.next_offset))
    }

    fn truncate(&self, log: &Target, before: u64) -> Coded<u64> {
        let (log, log_id) = name_and_id(log);
        let request = Request::new(TruncateLogRequest { log, log_id, before });
        let response: TruncateLogResponse = self.unary("TruncateLog", request)?;
        Ok(response.lowest_offset)
    }

    fn create(&self, name: &str, settings: LogSettings) -> Coded<Summary> {
        let request =
            v1::CreateLogRequest { log: name.to_owned(), settings: Some(settings.into()) };
        call(self.client().create_log(request)).map(summary)
    }

    fn describe(&self, name: &str) -> Coded<Summary> {
        let request = v1::ListLogsRequest { only: name.to_owned(), ..Default::default() };
        Ok(summary(call(self.client().list_logs(request))?.logs.remove(0)))
    }

    fn page(&self, after: Option<&str>, limit: u32) -> (Vec<String>, Option<String>) {
        let after = after.unwrap_or_default().to_owned();
        let request = v1::ListLogsRequest { after, limit, only: String::new() };
        let page = call(self.client().list_logs(request)).expect("logs");
        let names = page.logs.into_iter().map(|log| log.name).collect();
        (names, Some(page.next_after).filter(|name| !name.is_empty()))
    }

    fn configure(&self, log: &Target, setting: Setting) -> Coded<Summary> {
        let (log, log_id) = name_and_id(log);
        let (settings, unset) = set_and_unset(setting);
        let request = v1::ConfigureLogRequest { log, log_id, settings, unset };
        call(self.client().configure_log(request)).map(summary)
    }

    fn delete(&self, log: &Target) -> Coded<()> {
        let (log, log_id) = name_and_id(log);
        call(self.client().delete_log(v1::DeleteLogRequest { log, log_id })).map(drop)
    }

    fn topics(&self) -> &dyn Topics {
        self
    }

    fn cursors(&self, log: &Target, only: Option<&str>) -> Coded<Vec<Cursor>> {
        let (log, log_id) = name_and_id(log);
        let request = v1::ListCursorsRequest { log, log_id, only: only.unwrap_or_default().into() };
        Ok(cursors(call(self.client().list_cursors(request))?.cursors))
    }

    fn set_cursors(&self, updates: &[(Target, CursorUpdate)]) -> Coded<Vec<Cursor>> {
        let request =
            v1::SetCursorsRequest { cursors: updates.iter().map(cursor_update).collect() };
        Ok(cursors(call(self.client().set_cursors(request))?.cursors))
    }

    fn delete_cursor(&self, log: &Target, name: &str, expected_offset: Option<u64>) -> Coded<()> {
        let (log, log_id) = name_and_id(log);
        let request = v1::DeleteCursorRequest { log, log_id, cursor: name.into(), expected_offset };
        call(self.client().delete_cursor(request)).map(drop)
    }
}

impl Topics for Grpc {
    fn create_topic(&self, name: &str, n_partitions: u32, settings: LogSettings) -> Coded<()> {
        let request = v1::CreateTopicRequest {
            topic: name.to_owned(),
            settings: Some(settings.into()),
            partitions: Some(n_partitions),
        };
        self.unary::<_, v1::Topic>("CreateTopic", Request::new(request)).map(drop)
    }

    fn grow_topic(&self, name: &str, n_partitions: u32) -> Coded<()> {
        let partitions = Some(n_partitions);
        let request =
            v1::ConfigureTopicRequest { topic: name.to_owned(), partitions, ..Default::default() };
        self.unary::<_, v1::Topic>("ConfigureTopic", Request::new(request)).map(drop)
    }

    fn configure_topic(&self, name: &str, setting: Setting) -> Coded<()> {
        let topic = name.to_owned();
        let (settings, unset) = set_and_unset(setting);
        let request = v1::ConfigureTopicRequest { topic, settings, unset, ..Default::default() };
        self.unary::<_, v1::Topic>("ConfigureTopic", Request::new(request)).map(drop)
    }

    fn delete_topic(&self, name: &str) -> Coded<()> {
        let request = v1::DeleteTopicRequest { topic: name.to_owned(), log_id: String::new() };
        self.unary::<_, v1::DeleteTopicResponse>("DeleteTopic", Request::new(request)).map(drop)
    }

    fn n_partitions(&self, name: &str) -> Coded<u32> {
        let request = Request::new(v1::GetTopicRequest { topic: name.to_owned() });
        Ok(self.unary::<_, v1::Topic>("GetTopic", request)?.partitions)
    }

    fn topic_names(&self) -> Vec<String> {
        let request = Request::new(v1::ListTopicsRequest::default());
        let page: v1::ListTopicsResponse = self.unary("ListTopics", request).expect("topics");
        page.topics.into_iter().map(|topic| topic.name).collect()
    }
}
