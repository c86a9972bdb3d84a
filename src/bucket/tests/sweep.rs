//! What a sweep deletes, and what it reports as missing.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::bucket::memory::{Fault, MemoryBucket};
use crate::bucket::{find_missing, sweep};
use crate::log::copies::bucket::testing::pack;
use crate::log::copies::bucket::{
    BucketCopy, Committed, Manifest, ManifestLog, ObjectKey, Root, StoredIncrement, StoredPack,
};
use crate::log::{LogError, LogId, ObjectId, Offset};

const LOG: LogId = LogId(0xA1);

/// A bucket whose root saves the manifests of the cycles 5 and 7, and whose current one is that of cycle 9.
struct Scene {
    memory: MemoryBucket,
    root: Root,
    manifests: [Manifest; 3],
}

const fn id(cycle: u64, random: u64) -> ObjectId {
    ObjectId { cycle, random }
}

/// A manifest with a pack, a pack of a replacement and an increment. They are old, and no other manifest needs them.
fn manifest(cycle: u64) -> Manifest {
    let info = pack(0, &[b"value"]).0;
    let copy = |id| BucketCopy {
        end: info.end,
        packs: vec![StoredPack { id, info }],
        ..BucketCopy::default()
    };
    let replacement = Some(copy(id(2, cycle)));
    let log = ManifestLog { copy: copy(id(1, cycle)), replacement, ..ManifestLog::default() };
    Manifest {
        id: id(cycle, 0),
        increments: vec![StoredIncrement { id: id(3, cycle), n_bytes: 10 }],
        logs: BTreeMap::from([(LOG, log)]),
        ..Manifest::default()
    }
}

/// An object of each kind that no manifest needs.
fn orphans(cycle: u64) -> [String; 3] {
    let id = id(cycle, 0xbad);
    [
        ObjectKey::Manifest(id),
        ObjectKey::Increment(id),
        ObjectKey::Pack { log: LOG, base: Offset(0), id },
    ]
    .map(|key| key.to_string())
}

impl Scene {
    fn new() -> Scene {
        let manifests = [5, 7, 9].map(manifest);
        let [old, newer, current] =
            manifests.each_ref().map(|it| Committed { id: it.id, ..Committed::default() });
        let root = Root { current, saved: vec![old, newer] };
        let scene = Scene { memory: MemoryBucket::default(), root, manifests };
        scene.put(ObjectKey::Root, scene.root.encode().unwrap());
        for manifest in &scene.manifests {
            scene.put(ObjectKey::Manifest(manifest.id), manifest.encode().unwrap());
            manifest.objects().for_each(|(key, n_bytes)| scene.put(key, vec![0; n_bytes as usize]));
        }
        scene
    }

    fn put(&self, key: ObjectKey, bytes: Vec<u8>) {
        self.memory.edit(&key.to_string(), |_| Some(bytes));
    }

    fn add(&self, names: &[String]) {
        names.iter().for_each(|name| self.memory.edit(name, |_| Some(vec![0])));
    }

    async fn sweep(&self) -> Result<usize, LogError> {
        sweep(&self.memory.client(), &self.root, &self.manifests[2]).await
    }

    /// Sweeps, and returns the result and the names that are gone.
    async fn deleted(&self) -> (Result<usize, LogError>, Vec<String>) {
        let mut names = self.memory.names();
        let swept = self.sweep().await;
        let left = self.memory.names();
        names.retain(|name| !left.contains(name));
        (swept, names)
    }
}

#[tokio::test]
async fn all_that_a_saved_or_the_current_manifest_needs_stays() {
    let (swept, deleted) = Scene::new().deleted().await;
    assert!(deleted.is_empty(), "NEEDED objects are deleted: {deleted:?}");
    swept.unwrap();
}

#[tokio::test]
async fn orphans_are_deleted_up_to_the_cycle_of_the_oldest_manifest() {
    let scene = Scene::new();
    scene.add(&[4, 5, 6, 9, 10].map(orphans).concat());
    let (swept, deleted) = scene.deleted().await;
    let mut expected = [4, 5].map(orphans).concat();
    expected.sort();
    assert_eq!(deleted, expected, "the BOUND is wrong");
    assert_eq!(swept.unwrap(), 6);
}

#[tokio::test]
async fn without_saved_manifests_only_the_current_one_and_later_uploads_stay() {
    let mut scene = Scene::new();
    scene.root.saved.clear();
    scene.add(&[9, 10].map(orphans).concat());
    scene.sweep().await.unwrap();
    let current = &scene.manifests[2];
    let needed = current
        .objects()
        .map(|(key, _)| key)
        .chain([ObjectKey::Root, ObjectKey::Manifest(current.id)]);
    let mut expected = Vec::from_iter(needed.map(|key| key.to_string()).chain(orphans(10)));
    expected.sort();
    assert_eq!(scene.memory.names(), expected);
}

#[tokio::test]
async fn objects_with_foreign_names_stay() {
    let scene = Scene::new();
    scene.add(&["notes.txt", "manifests/1-bad", "logs/1.store"].map(str::to_owned));
    scene.add(&orphans(1).map(|name| format!("staging/{name}")));
    scene.add(&orphans(1).map(|name| format!("{name}.bak")));
    let (swept, deleted) = scene.deleted().await;
    assert_eq!((swept.unwrap(), deleted), (0, Vec::new()));
}

#[tokio::test]
async fn nothing_is_deleted_while_a_saved_manifest_is_unreadable() {
    const NAME: &str = "manifests/7-0000000000000000";
    let breakages: [fn(&MemoryBucket); 3] = [
        |memory| memory.edit(NAME, |_| None),
        |memory| memory.edit(NAME, |bytes| Some(bytes[1..].to_vec())),
        |memory| memory.set_faults(|_, name| (name == NAME).then_some(Fault::Fail(Duration::ZERO))),
    ];
    for breakage in breakages {
        let scene = Scene::new();
        scene.add(&orphans(1));
        breakage(&scene.memory);
        let (swept, deleted) = scene.deleted().await;
        assert!(deleted.is_empty(), "a manifest is UNREAD, and these are deleted: {deleted:?}");
        assert!(swept.unwrap_err().to_string().contains(NAME));
    }
}

#[tokio::test]
async fn the_next_sweep_deletes_what_a_failure_has_left() {
    for failing in ["LIST", "DELETE"] {
        let scene = Scene::new();
        scene.add(&orphans(1));
        let fault = Fault::Fail(Duration::ZERO);
        scene.memory.set_faults(move |method, _| (method == failing).then_some(fault));
        scene.sweep().await.unwrap_err();
        scene.memory.set_faults(|_, _| None);
        assert_eq!(scene.sweep().await.unwrap(), 3);
    }
}

#[tokio::test]
async fn an_object_that_is_missing_or_has_another_size_is_reported_and_not_deleted() {
    let scene = Scene::new();
    let keys = Vec::from_iter(scene.manifests[2].objects().map(|(key, _)| key));
    scene.memory.edit(&keys[0].to_string(), |_| None);
    scene.memory.edit(&keys[1].to_string(), |bytes| Some(bytes[1..].to_vec()));
    scene.put(keys[2], vec![0; 11]);
    let (swept, deleted) = scene.deleted().await;
    assert_eq!((swept.unwrap(), deleted), (0, Vec::new()));
    assert_eq!(find_missing(&scene.memory.client(), &scene.manifests[2]).await.unwrap(), keys);
}
