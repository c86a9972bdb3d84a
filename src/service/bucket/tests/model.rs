//! Random changes, while uploads are behind and the bucket loses, damages and withholds single objects. Each state of
//! the root has to equal a model as of its time, or its restore has to name what it lacks.

use std::collections::BTreeMap;

use super::producers::name;
use super::random::Random;
use super::scene::{FAIL, Scene, backing_up, evicting, new_disk, run_restore, stepping};
use crate::bucket::Scope;
use crate::log::{LogError, LogSettings};
use crate::service::BucketSettings;
use crate::service::bucket::served::Goal;
use crate::text::time::now_us;

const LOGS: [&str; 2] = ["a", "b"];
const N_STEPS: u64 = 30;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ModelLog {
    start: u64,
    values: Vec<u64>,
    cursor: Option<u64>,
}

type Model = [ModelLog; 2];

struct Run<'a> {
    scene: &'a Scene,
    random: Random,
    model: Model,
    /// The model from each time on.
    history: BTreeMap<u64, Model>,
    spoiled: Vec<String>,
}

/// What has happened, so that the test can't pass without it.
#[derive(Debug, Default)]
struct Counts {
    n_equal: u64,
    n_failed: u64,
    n_unfinished: u64,
}

impl Run<'_> {
    async fn change(&mut self, step: u64) {
        let index = self.random.within(0..=1) as usize;
        let log = LOGS[index];
        let model = &mut self.model[index];
        let offset = model.start + self.random.within(0..=model.values.len() as u64);
        match self.random.within(0..=9) {
            0 => {
                self.scene.logs.delete(&name(log), None).await.unwrap();
                self.scene.logs.create(&name(log), LogSettings::default()).await.unwrap();
                *model = ModelLog::default();
            }
            1..=3 => {
                let start = self.scene.truncate(log, offset).await;
                model.values.drain(..(start - model.start) as usize);
                model.start = start;
            }
            4 => {
                self.scene.set_cursor(log, offset, false).await;
                model.cursor = Some(offset);
            }
            _ => {
                let values = 10 * step..10 * step + self.random.within(1..=7);
                self.scene.fill(log, values.clone()).await;
                model.values.extend(values);
            }
        }
        self.history.insert(now_us(), self.model.clone());
    }

    /// Spoils a pack or an increment of the current manifest.
    fn spoil(&mut self) {
        let manifest = self.scene.served.manifests.loaded().unwrap();
        // The ids of logs are random, and must not change what a seed chooses.
        let mut keys = Vec::from_iter(manifest.objects().map(|(key, _)| key));
        keys.sort_by_key(|key| key.cycle());
        let Some(key) = keys.get(self.random.number() as usize % keys.len().max(1)) else { return };
        let victim = key.to_string();
        self.spoiled.push(victim.clone());
        let memory = &self.scene.memory;
        match self.random.within(0..=2) {
            0 => memory.edit(&victim, |_| None),
            1 => memory.edit(&victim, |mut bytes| {
                let middle = bytes.len() / 2;
                *bytes.get_mut(middle)? ^= 1;
                Some(bytes)
            }),
            _ => memory.set_faults(move |_, name| (name == victim).then_some(FAIL)),
        }
    }

    async fn compare(&self, at_us: Option<u64>) -> Result<(), LogError> {
        let restore = self.scene.prepare(Scope::All, at_us).await?;
        let disk = new_disk();
        run_restore(&restore, &disk).await?;
        let restored = self.scene.on(disk, backing_up());
        let (_, model) = self.history.range(..=restore.manifest.cut_us).next_back().unwrap();
        for (log, expected) in LOGS.into_iter().zip(model) {
            let found = ModelLog {
                start: restored.starts(log).await.0,
                values: restored.read(log).await,
                cursor: restored.cursor(log),
            };
            assert_eq!(found, *expected, "MIXED: the log {log}");
        }
        Ok(())
    }

    async fn check(&self, at_us: Option<u64>, counts: &mut Counts) {
        match self.compare(at_us).await {
            Ok(()) => counts.n_equal += 1,
            Err(error) => {
                let message = error.to_string();
                assert!(self.spoiled.iter().any(|it| message.contains(it)), "UNNAMED: {message}");
                counts.n_failed += 1;
            }
        }
    }
}

async fn run_seed(seed: u64, counts: &mut Counts) {
    println!("PROGLOG_SEED={seed}");
    let local_age = if seed.is_multiple_of(2) { evicting().local_age } else { None };
    let scene = Scene::new(BucketSettings { local_age, ..stepping() }).await;
    let mut run = Run {
        scene: &scene,
        random: Random::new(seed),
        model: Model::default(),
        history: BTreeMap::from([(0, Model::default())]),
        spoiled: Vec::new(),
    };
    let mut writer = scene.writer();
    writer.run(None).await.unwrap();
    for step in 0..N_STEPS {
        run.change(step).await;
        if run.random.happens(10) {
            run.spoil();
        }
        if run.random.happens(10) {
            drop(writer);
            writer = scene.writer();
        }
        // A regular flush keeps a log from missing so many cuts that one is finished without it.
        let goal = (step % 10 == 9).then_some(Goal::Flush);
        counts.n_unfinished += u64::from(writer.run(goal).await.expect("STOPPED").remains());
        run.check(None, counts).await;
    }
    for state in scene.root().await.manifests().filter(|it| it.cut_us > 0) {
        run.check(Some(state.cut_us), counts).await;
    }
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn each_state_equals_the_model_as_of_its_time_or_names_what_it_lacks() {
    let first = std::env::var("PROGLOG_SEED").map_or(0, |seed| seed.parse::<u64>().unwrap());
    let mut counts = Counts::default();
    for number in 0..3 {
        run_seed(first.wrapping_add(number), &mut counts).await;
    }
    assert!(counts.n_equal > 0 && counts.n_failed > 0 && counts.n_unfinished > 0, "{counts:?}");
}
