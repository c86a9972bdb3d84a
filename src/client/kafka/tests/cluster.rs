//! Two scripted brokers on loopback. They have the recorded topics, and speak the lowest versions that the client has.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};

use super::recorded::{TOPICS, fetched, split};
use crate::client::kafka::{KafkaClient, KafkaConfig};
use crate::locks::Mutex;
use crate::wire::kafka::error_code::NOT_CONTROLLER;
use crate::wire::kafka::reader::{Decoded, Reader};
use crate::wire::kafka::writer::Writer;

const FETCH: i16 = 1;
const METADATA: i16 = 3;
const API_VERSIONS: i16 = 18;
const CREATE_ACLS: i16 = 30;

/// What happens instead of a normal response to a fetch.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Fault {
    Disconnect,
    /// The other broker becomes the leader.
    LeaderChange,
    Throttle,
    NoRecords,
}

#[derive(Default)]
pub(super) struct Script {
    /// The faults of the next fetches.
    pub(super) faults: VecDeque<Fault>,
    /// A topic, and the error code of every fetch from it.
    pub(super) failing: Option<(&'static str, i16)>,
    /// Whether a response has all batches of a partition, or only the next one.
    pub(super) sends_all: bool,
    /// A topic, and the log start offset that its responses have although they have records and no error.
    pub(super) late_start: Option<(&'static str, i64)>,
    pub(super) n_fetches: usize,
    pub(super) controller: usize,
    /// Whether only the controller accepts a change, as in a Kafka with ZooKeeper.
    pub(super) needs_controller: bool,
    /// The brokers that were asked for changes, in order.
    pub(super) changes: Vec<usize>,
    leader: usize,
    ports: Vec<u16>,
}

pub(super) struct Cluster {
    pub(super) script: Arc<Mutex<Script>>,
    _runtime: Runtime,
}

impl Cluster {
    pub(super) fn start() -> Cluster {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.expect("a runtime");
        let script = Arc::new(Mutex::new(Script::default()));
        for broker in 0..2 {
            let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).expect("a port");
            script.lock().ports.push(listener.local_addr().expect("an address").port());
            let script = Arc::clone(&script);
            runtime.spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    tokio::spawn(serve(stream, broker, Arc::clone(&script)));
                }
            });
        }
        Cluster { script, _runtime: runtime }
    }

    pub(super) fn config(&self) -> KafkaConfig {
        let address = format!("127.0.0.1:{}", self.script.lock().ports[0]);
        KafkaConfig::load(Some(&address), None, None).expect("a configuration")
    }

    pub(super) fn client(&self, retry_for: Duration) -> KafkaClient {
        let mut config = self.config();
        config.retry_for = retry_for;
        KafkaClient::new(config, || false).expect("a client")
    }
}

async fn serve(mut stream: TcpStream, broker: usize, script: Arc<Mutex<Script>>) -> Option<()> {
    loop {
        let mut request = vec![0; stream.read_u32().await.ok()? as usize];
        stream.read_exact(&mut request).await.ok()?;
        let response = script.lock().respond(broker, Reader::new(request.into()));
        stream.write_all(&response.expect("a valid request")?.finish().bytes).await.ok()?;
    }
}

impl Script {
    /// Returns `None` to close the connection.
    fn respond(&mut self, broker: usize, mut r: Reader) -> Decoded<Option<Writer>> {
        let key = r.i16()?;
        let version = r.i16()?;
        let mut out = Writer::response(r.i32()?, version, false);
        let _client_id = r.string()?;
        match key {
            API_VERSIONS => {
                let versions = [(FETCH, 5), (METADATA, 4), (CREATE_ACLS, 1)];
                out.i16(0).array(versions, |out, (key, highest)| out.i16(key).i16(0).i16(highest));
            }
            METADATA => self.metadata(&mut r, &mut out)?,
            CREATE_ACLS => {
                self.changes.push(broker);
                let declines = self.needs_controller && broker != self.controller;
                let code = if declines { NOT_CONTROLLER.number } else { 0 };
                out.i32(0).count(1).i16(code).nullable_string(None);
            }
            FETCH if self.faults.pop_front_if(|it| *it == Fault::Disconnect).is_some() => {
                return Ok(None);
            }
            _ => self.fetch(broker, &mut r, &mut out)?,
        }
        Ok(Some(out))
    }

    fn metadata(&self, r: &mut Reader, out: &mut Writer) -> Decoded<()> {
        let names = r.nullable_array(Reader::string)?.unwrap_or(TOPICS.map(str::to_owned).into());
        assert!(!r.bool()?, "the client must not create topics");
        out.i32(0).array(self.ports.iter().enumerate(), |out, (id, port)| {
            out.i32(id as i32).string("127.0.0.1").i32((*port).into()).nullable_string(None)
        });
        out.string("cluster").i32(self.controller as i32).array(names, |out, name| {
            let exists = TOPICS.contains(&name.as_str());
            out.i16(if exists { 0 } else { 3 }).string(&name).bool(false);
            out.array(0..i32::from(exists), |out, index| {
                out.i16(0).i32(index).i32(self.leader as i32).count(1).i32(0).count(0)
            })
        });
        Ok(())
    }

    fn fetch(&mut self, broker: usize, r: &mut Reader, out: &mut Writer) -> Decoded<()> {
        let _replica_and_limits = (r.i32()?, r.i32()?, r.i32()?, r.i32()?);
        assert!(r.bool()?, "the client must read only committed records");
        let topics = r.topics(|r| Ok((r.i32()?, r.i64()?, r.i64()?, r.i32()?).1))?;
        self.n_fetches += 1;
        let fault = self.faults.pop_front();
        self.leader ^= usize::from(fault == Some(Fault::LeaderChange));
        if fault == Some(Fault::Throttle) {
            out.i32(1).count(0);
            return Ok(());
        }
        out.i32(0).array(topics, |out, (name, offsets)| {
            let error =
                self.failing.filter(|(topic, _)| *topic == name).map_or(0, |(_, code)| code);
            let error = if broker == self.leader { error } else { 6 };
            let n_batches = if self.sends_all { usize::MAX } else { 1 };
            let n_batches = if fault.is_some() { 0 } else { n_batches };
            let start = self.late_start.filter(|(topic, _)| *topic == name).map(|(_, start)| start);
            out.string(&name).array(offsets, |out, offset| {
                partition(out.i32(0).i16(error), &name, offset.cast_unsigned(), n_batches, start)
            })
        });
        Ok(())
    }
}

/// Writes the fields of a partition that follow its error code.
fn partition<'a>(
    out: &'a mut Writer,
    topic: &str,
    offset: u64,
    n_batches: usize,
    log_start: Option<i64>,
) -> &'a mut Writer {
    let mut recorded = fetched(topic);
    let all = split(recorded.batches);
    // Kafka lists the aborted transactions whose markers don't lie before the offset.
    let is_abort_of = |batch: &Bytes, producer: i64| {
        batch[22] & 0x20 != 0 && batch[43..51] == producer.to_be_bytes()
    };
    recorded.aborted.retain(|aborted| {
        let mut passed = all
            .iter()
            .filter(|(it, _)| (aborted.first_offset.cast_unsigned()..offset).contains(&it.start));
        !passed.any(|(_, batch)| is_abort_of(batch, aborted.producer))
    });
    let batches = all.iter().filter(|(offsets, _)| offsets.end > offset).take(n_batches);
    out.i64(recorded.high_watermark)
        .i64(recorded.last_stable)
        .i64(log_start.unwrap_or(recorded.log_start));
    out.array(&recorded.aborted, |out, it| out.i64(it.producer).i64(it.first_offset));
    out.bytes(&Vec::from_iter(batches.flat_map(|(_, batch)| batch.to_vec())))
}
