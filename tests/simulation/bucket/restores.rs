//! Restores the bucket's backup between two steps of the simulation: as a drill, or for a clone that takes over.

use std::array;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use proglog::log::{CatalogReader, LogEntry, LogError, LogName};
use proglog::service::{Batch, NewRecord};
use proglog::testing::cluster::simulation::{
    Machine, flush_bucket, restore, start_node_with_bucket,
};
use proglog::testing::cluster::{NodeConfig, Seeds};
use proglog::testing::private_methods::*;
use turmoil::net::TcpListener;

use super::checks::{is_fenced, name_of, read_whole};
use super::requests::Health;
use crate::calls::serve_calls;
use crate::cluster::Cluster;
use crate::history::Records;
use crate::memory_disk::MemoryDisk;
use crate::reading::Content;
use crate::server::{self, DIR, PORT};
use crate::transactions::{GROUP, Output, input_of};
use crate::world::World;

const CLONE: &str = "clone";

/// The clone saves the old cluster's last manifest for longer than the simulation lasts.
const CLONE_KEEP: Duration = Duration::from_secs(3600);

/// How many records the clone appends, at offsets where the old cluster has others.
const N_OTHER_RECORDS: usize = 200;

/// All logs of a restored directory.
pub(super) type Restored = BTreeMap<LogName, Content>;

fn read(directory: &CatalogReader, log: &LogEntry) -> Result<Content, LogError> {
    let reader = directory.read(log)?;
    let mut scan = reader.scan(reader.lowest_offset())?;
    let mut records = Records::new();
    while let Some(record) = scan.next_record() {
        let record = record?;
        records.insert(record.offset.0, record.value.to_vec());
    }
    Ok(Content { offsets: reader.lowest_offset().0..reader.next_offset().0, records })
}

async fn run_clone(disk: MemoryDisk, world: World) -> turmoil::Result {
    Machine { files: Arc::new(disk), wait: Arc::new(|| Duration::ZERO) }.enter();
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
    let config = NodeConfig { seeds: Seeds::Join(Vec::new()), ..server::config(CLONE, &[]) };
    let bucket = world.state().backup.as_ref().expect("a bucket").bucket.clone();
    let node = start_node_with_bucket(listener, |it| it, config, (bucket, CLONE_KEEP)).await?;
    serve_calls(CLONE, Arc::new(node), world).await;
    Ok(())
}

impl Cluster {
    fn restore_bucket(
        &self,
        at_us: Option<u64>,
        successor: Option<&str>,
    ) -> Result<MemoryDisk, LogError> {
        let disk = MemoryDisk::new(true);
        let bucket = self.backup(|backup| backup.bucket.clone());
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        let health = self.set_bucket_health(Health::Instant);
        let target = (Arc::new(disk.clone()) as _, Path::new(DIR));
        let restored = runtime.block_on(restore(&bucket, at_us, target, successor));
        self.set_bucket_health(health);
        restored.map(|()| disk)
    }

    /// Restores all logs of the newest backup, and demands that they are a cut of what the clients have done.
    pub(super) fn drill(&self) -> Restored {
        self.drill_at(None).unwrap_or_else(|error| panic!("LOST: the restore fails: {error}"))
    }

    /// Like [`Cluster::drill`], for the newest backup up to a time.
    pub(super) fn drill_at(&self, at_us: Option<u64>) -> Result<Restored, LogError> {
        let disk = self.restore_bucket(at_us, None)?;
        let directory = CatalogReader::open_on(Arc::new(disk), Path::new(DIR))?;
        let catalog = directory.load()?;
        let read = |log: &LogEntry| Ok((log.name.clone(), read(&directory, log)?));
        let logs: Restored = catalog.logs().map(read).collect::<Result<_, LogError>>()?;
        let default = &logs[&LogName::default()];
        self.world.see_start(LogName::default().as_str(), default.offsets.start);
        self.see_default("a restore", default.clone());
        for topic in self.topics() {
            logs.get(&topic.name()).inspect(|content| topic.see_restored(content));
        }
        let Some(workload) = self.world.state().transacting.as_ref().map(|it| it.workload.clone())
        else {
            return Ok(logs);
        };
        let cursor = |worker| {
            let input = catalog.get(&LogName::new(&input_of(worker)).expect("a name")).ok()?;
            Some(input.cursor(GROUP)?.offset.0)
        };
        let mut ledger =
            workload.ledger().rewound(array::from_fn(|worker| cursor(worker).unwrap_or(0)));
        for output in Output::BOTH {
            let none = Content { offsets: 0..0, records: Records::new() };
            let content = logs.get(&name_of(output)).unwrap_or(&none);
            self.world.see_start(output.topic(), content.offsets.start);
            let mut reading = content.to_reading("a restore".to_owned(), output, u64::MAX);
            // No record that the cursors count may lie beyond the end.
            reading.offsets.end = u64::MAX;
            ledger.see(&reading);
        }
        ledger.check().unwrap_or_else(|fault| panic!("NO CUT: {fault}"));
        Ok(logs)
    }

    /// Starts a clone that takes the bucket over. It has to serve what a drill has `restored` for the same time, and
    /// then evicts records of its own. The old cluster has to be fenced.
    pub(super) fn replace_by_clone(&mut self, at_us: Option<u64>, restored: Restored) {
        let disk = self.restore_bucket(at_us, Some(CLONE)).expect("a takeover");
        let world = self.world.clone();
        self.sim.host(CLONE, move || run_clone(disk.clone(), world.clone()));
        for (name, content) in restored {
            let (served, _) = self.read_clone(name.clone());
            assert_eq!(served, content, "DIFFERENT: the clone's {name} isn't the backup's");
        }
        let problems = self.call_until_ok(CLONE, "STANDSTILL of the clone", async |logs| {
            let records = vec![NewRecord::new("of the clone"); N_OTHER_RECORDS];
            let log = logs.get(&LogName::default(), None).await?;
            log.append(Batch { records, expected_offset: None }).await?;
            flush_bucket(&logs).await
        });
        assert!(problems.is_empty(), "LOST: the clone says {problems:?}");
        let (content, n_cold) = self.read_clone(LogName::default());
        let n_own = content.records.values().filter(|value| *value == b"of the clone").count();
        assert!(n_own >= N_OTHER_RECORDS, "LOST: the clone has {n_own} of its own records");
        assert_eq!(n_cold, content.records.len(), "the clone has evicted all its records");
        self.demand_fencing();
    }

    fn read_clone(&mut self, name: LogName) -> (Content, usize) {
        let read = async move |logs| read_whole(logs, name).await;
        self.call_until_ok(CLONE, "LOST: the clone can't read", read)
    }

    /// Demands that the old cluster's leader is fenced.
    pub(super) fn demand_fencing(&mut self) {
        let leader = self.wait_for_leader();
        self.call_until_ok(leader, "NOT FENCED", async |logs| match flush_bucket(&logs).await {
            Ok(_) => panic!("NOT FENCED: the old cluster has written to the clone's bucket"),
            Err(error) if is_fenced(&error) => Ok(()),
            Err(error) => Err(error),
        });
    }
}
