//! All nodes serve a schema registry, through failovers, deletions, compaction and a restore.
//!
//! The promises: an id means one schema, a schema keeps its id, what was acknowledged stays until it is deleted, what
//! was deleted stays away, and all nodes say the same.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::path::Path;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use proglog::testing::cluster::Node;
use proglog::testing::cluster::simulation::pack;
use proglog::testing::log::fs::FileSystem;
use proglog::testing::log::{
    self, CatalogReader, LogConfig, LogName, LogSet, LogSettings, PackOptions,
};
use proglog::testing::private_methods::*;
use proglog::testing::service::{Batch, NewRecord, Offset, Record, ScanLimits, ServiceError};
use proglog::testing::simulation::{Registry, TopicRestore};
use serde_json::{Value, json};
use tokio::task::spawn_local;

use crate::cases::{THREE, run};
use crate::cluster::{Cluster, TIMEOUT};
use crate::memory_disk::{End, MemoryDisk};
use crate::runs::{Outcome, note};

/// The subject to which all nodes add versions at once, and the one from which they delete the latest.
const SHARED: &str = "shared";
const STACK: &str = "stack";
const N_ROUNDS: u64 = 6;

type Response = (u16, String);

/// A subject and a version.
type Place = (String, u64);

struct Scene {
    cluster: Cluster,
    /// The registry of each node, as long as that runs.
    registries: Arc<Mutex<BTreeMap<&'static str, Weak<Registry>>>>,
    /// The name of the schema for each id that was ever given out.
    names: BTreeMap<u64, String>,
    /// The ids of the acknowledged versions that nobody has tried to delete.
    kept: BTreeMap<Place, u64>,
    deleted: BTreeSet<&'static str>,
}

fn topic() -> LogName {
    LogName::new("_schemas").expect("a name")
}

fn compacted() -> LogSettings {
    let mut settings = LogSettings::default();
    settings.compact = true;
    settings
}

fn schema(name: &str) -> String {
    json!({"type": "fixed", "size": 1, "name": name}).to_string()
}

fn submission(name: &str) -> String {
    json!({"schema": schema(name)}).to_string()
}

fn parse(text: &str) -> Value {
    serde_json::from_str(text).expect("JSON")
}

async fn records(logs: &Node) -> Result<Vec<Record>, ServiceError> {
    let limits =
        ScanLimits { end: None, max_records: 1 << 20, max_bytes: 1 << 30, skips_corrupt: false };
    Ok(logs.get(&topic(), None).await?.scan(Offset(0), limits).await?.records)
}

impl Scene {
    /// Starts with a topic that another registry has written, with the fields of its keys in another order.
    fn new(seed: u64) -> Scene {
        let mut cluster = Cluster::new(seed, &THREE);
        cluster.world.state().pause_factor = 50;
        cluster.run_until_appended(2);
        cluster.call_until_ok("a", "the topic is copied", async |logs| {
            logs.create(&topic(), compacted()).await?;
            let old = json!({"subject": "old", "version": 1, "id": 7, "schema": schema("Old")});
            let records = [
                (r#"{"subject":"old","version":1,"magic":1,"keytype":"SCHEMA"}"#, old),
                (r#"{"magic":0,"keytype":"CONFIG"}"#, json!({"compatibilityLevel": "NONE"})),
            ];
            let records = records.map(|(key, value)| NewRecord {
                key: Some(key.into()),
                ..NewRecord::new(value.to_string())
            });
            let batch = Batch { records: records.to_vec(), expected_offset: None };
            logs.get(&topic(), None).await?.append(batch).await
        });
        Scene {
            cluster,
            registries: Arc::default(),
            names: BTreeMap::from([(7, "Old".to_owned())]),
            kept: BTreeMap::from([(("old".to_owned(), 1), 7)]),
            deleted: BTreeSet::new(),
        }
    }

    fn begin(&self, node: &'static str, line: &str, body: &str) -> Receiver<Response> {
        let registries = Arc::clone(&self.registries);
        let line = line.to_owned();
        let body = body.to_owned();
        self.cluster.begin_call(node, async move |logs| {
            let running = registries.lock().expect("no panic").get(node).and_then(Weak::upgrade);
            let registry = match running {
                Some(registry) => registry,
                None => {
                    let new = Registry::new(&logs);
                    let new = Arc::new(new);
                    registries.lock().expect("no panic").insert(node, Arc::downgrade(&new));
                    let held = Arc::clone(&new);
                    spawn_local(async move {
                        let _until_the_node_stops = held;
                        pending::<()>().await;
                    });
                    new
                }
            };
            registry.respond(&line, &body).await
        })
    }

    /// The body of a success; `None` if the outcome is unknown.
    fn finish(&mut self, response: &Receiver<Response>) -> Option<Value> {
        let end = self.cluster.elapsed() + TIMEOUT;
        loop {
            match response.try_recv() {
                Ok((200, body)) => return Some(parse(&body)),
                Ok((500, _)) | Err(TryRecvError::Disconnected) => return None,
                Ok((status, body)) => panic!("WRONG: the status {status}: {body}"),
                Err(TryRecvError::Empty) => self.cluster.step(),
            }
            assert!(self.cluster.elapsed() < end, "STANDSTILL: a registry doesn't respond");
        }
    }

    /// Repeats a request until it succeeds.
    fn request(&mut self, node: &'static str, line: &str, body: &str) -> Value {
        let end = self.cluster.elapsed() + TIMEOUT;
        loop {
            let response = self.begin(node, line, body);
            if let Some(response) = self.finish(&response) {
                return response;
            }
            assert!(self.cluster.elapsed() < end, "STANDSTILL: {line} fails on {node}");
            self.cluster.run_for(Duration::from_millis(500));
        }
    }

    fn register(&mut self, node: &'static str, subject: &str, name: &str) {
        let line = format!("POST /subjects/{subject}/versions");
        let response = self.request(node, &line, &submission(name));
        self.acknowledge(subject, name, &response);
    }

    fn acknowledge(&mut self, subject: &str, name: &str, response: &Value) {
        let [id, version] = ["id", "version"].map(|it| response[it].as_u64().expect("a number"));
        self.see(id, name);
        if subject != STACK {
            let earlier = self.kept.insert((subject.to_owned(), version), id);
            assert!(earlier.is_none_or(|it| it == id), "LOST: version {version} was given twice");
        }
    }

    fn see(&mut self, id: u64, name: &str) {
        let first = self.names.entry(id).or_insert_with(|| name.to_owned());
        assert!(first == name, "TWO SCHEMAS: the id {id} means {first} and {name}");
        let n_ids = self.names.values().filter(|it| *it == name).count();
        assert!(n_ids == 1, "ANOTHER ID: {name} has got the id {id}");
    }

    /// Asks all nodes for all that they have, and returns how many versions of [`STACK`] are left.
    fn check(&mut self) -> u64 {
        let lists = THREE.map(|node| self.request(node, "GET /schemas", ""));
        let mut n_stacked = 0;
        for (node, list) in THREE.into_iter().zip(&lists) {
            let mut found = BTreeMap::new();
            for entry in list.as_array().expect("a list") {
                let [id, version] =
                    ["id", "version"].map(|it| entry[it].as_u64().expect("a number"));
                let [subject, schema] =
                    ["subject", "schema"].map(|it| entry[it].as_str().expect("a text"));
                self.see(id, parse(schema)["name"].as_str().expect("a name"));
                found.insert((subject.to_owned(), version), id);
            }
            for (place, id) in &self.kept {
                assert!(found.get(place) == Some(id), "LOST: {node} lacks {place:?}");
            }
            n_stacked = found.keys().filter(|(subject, _)| subject == STACK).count() as u64;
            let subjects = self.request(node, "GET /subjects?deleted=true", "");
            for subject in &self.deleted {
                let is_listed = subjects.as_array().expect("a list").contains(&json!(subject));
                assert!(!is_listed, "NOT DELETED: {node} has the subject {subject}");
            }
        }
        assert!(lists.iter().all(|list| *list == lists[0]), "DIFFERENT: {lists:?}");
        n_stacked
    }

    /// All nodes make changes at once, while the leader fails or is cut off. Returns how many have no response.
    fn contend(&mut self, round: u64) -> usize {
        self.register("a", STACK, &format!("Top{round}"));
        self.register("b", STACK, &format!("Over{round}"));
        let n_stacked = self.check();
        let leader = self.cluster.wait_for_leader();
        let follower = THREE.into_iter().find(|node| *node != leader).expect("a follower");
        let deletion =
            self.begin(follower, &format!("DELETE /subjects/{STACK}/versions/latest"), "");
        let mut begun = Vec::new();
        for (number, node) in THREE.into_iter().cycle().take(6).enumerate() {
            let name = format!("S{round}x{number}");
            let line = format!("POST /subjects/{SHARED}/versions");
            begun.push((self.begin(node, &line, &submission(&name)), name));
        }

        let delay = Duration::from_millis(self.cluster.random.within(20..=120));
        self.cluster.run_for(delay);
        match round % 3 {
            0 => {}
            1 => self.cluster.crash(leader, End::PowerCut),
            _ => self.cluster.isolate(leader),
        }
        self.cluster.run_for(Duration::from_secs(if round.is_multiple_of(3) { 0 } else { 3 }));
        self.cluster.heal();

        let mut n_unknown = 0;
        for (response, name) in begun {
            match self.finish(&response) {
                Some(response) => self.acknowledge(SHARED, &name, &response),
                None => n_unknown += 1,
            }
        }
        let is_deleted = self.finish(&deletion).is_some();
        self.cluster.complete();
        self.cluster.run_until_appended(2);
        let n_removed = n_stacked - self.check();
        assert!(n_removed <= 1, "LOST: one deletion has removed {n_removed} versions");
        assert!(n_removed == 1 || !is_deleted, "NOT DELETED: the latest version");
        n_unknown
    }

    /// Only one node hears of two deletions before their delete markers are purged.
    fn delete_and_purge(&mut self) {
        self.register("a", "gone", "Gone");
        self.check();
        for subject in ["old", "gone"] {
            self.request("a", &format!("DELETE /subjects/{subject}"), "");
            self.request("a", &format!("DELETE /subjects/{subject}?permanent=true"), "");
            self.kept.retain(|(other, _), _| other != subject);
            self.deleted.insert(subject);
        }
        // The last record of a log is never purged.
        self.register("a", "last", "Last");
        for node in THREE {
            self.cluster.call_until_ok(node, "STANDSTILL: no marker is purged", async |logs| {
                let mut options = PackOptions::default();
                options.compact = true;
                options.retain_deletes = Some(Duration::from_millis(100));
                options.memory_bytes = 1 << 16;
                pack(&logs, logs.get(&topic(), None).await?.id, options).await?;
                let has_markers = records(&logs).await?.iter().any(|it| it.value.is_empty());
                if has_markers { Err(ServiceError::closed()) } else { Ok(()) }
            });
        }
        self.check();
        self.register("b", "back", "Gone");
    }

    /// Goes back to a backup that lacks two schemas, and registers them again in another order.
    fn restore(&mut self) {
        let backup = self.cluster.call_until_ok("a", "a backup", async |logs| records(&logs).await);
        let kept = self.kept.clone();
        self.register("b", "late", "First");
        self.register("c", "late", "Second");
        self.check();
        let source = Arc::new(directory_with(&backup));
        self.cluster
            .call_until_ok("a", "a deletion", async |logs| logs.delete(&topic(), None).await);
        self.cluster.call_until_ok("a", "a restore", async move |logs| {
            let restore = TopicRestore::begin(&logs, source, &topic(), 0).await?;
            let mut end = Offset(0);
            while let Some(next) = restore.append(&logs, 0, end).await? {
                end = next;
            }
            restore.publish(&logs).await
        });
        self.kept = kept;
        self.deleted.insert("late");
        self.check();
        for (node, name) in THREE.into_iter().zip(["Third", "Second", "First"]) {
            self.register(node, "again", name);
        }
        self.check();
    }
}

/// A directory whose topic has these records, none of which is a delete marker.
fn directory_with(records: &[Record]) -> CatalogReader {
    let files: Arc<dyn FileSystem> = Arc::new(MemoryDisk::new(true));
    let dir = Path::new("/backup");
    let logs = LogSet::open_on(Arc::clone(&files), dir, LogConfig::default()).expect("opened");
    logs.create(&topic(), compacted()).expect("created");
    let copy = logs.get(&topic()).expect("opened");
    let records = Vec::from_iter(records.iter().map(|it| log::NewRecord {
        key: it.key.as_deref(),
        value: &it.value,
        ..log::NewRecord::default()
    }));
    copy.append(&log::Append::new(&records)).expect("appended");
    copy.close().expect("closed");
    CatalogReader::open_on(files, dir).expect("opened")
}

pub(crate) fn changes_on_all_nodes(seed: u64) -> Outcome {
    let mut scene = Scene::new(seed);
    let n_unknown: usize = (0..N_ROUNDS).map(|round| scene.contend(round)).sum();
    scene.delete_and_purge();
    scene.restore();
    note(&format!("{} ids; {n_unknown} registrations had no response", scene.names.len()));
    scene.cluster.conclude()
}

#[test]
fn an_id_means_one_schema_through_failovers_deletions_compaction_and_a_restore() {
    run("schema registry");
}
