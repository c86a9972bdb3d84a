//! A bucket whose requests fail or trickle at random. It lets a harness strike at a chosen step of a cycle, and spoil
//! single objects.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use crate::random::Random;
use crate::s3::{Fault, S3};

const PREFIX: &str = "faults";

/// The share of the requests that meet a fault while the bucket is flaky.
const FAULT_PERCENT: u64 = 10;

/// One in so many faults is a hanging request, which costs its sender 30 s.
const FAULTS_PER_HANG: u64 = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Health {
    Good,
    Flaky,
    /// Every request fails.
    Down,
}

/// A request of the writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Increment,
    Manifest,
    Root,
    /// The root, in a cycle after which the writer sweeps and evicts.
    RootOfFlush,
    Pack,
    Sweep,
}

impl Step {
    pub(crate) const ALL: [Step; 6] =
        [Step::Root, Step::RootOfFlush, Step::Increment, Step::Pack, Step::Manifest, Step::Sweep];

    /// Whether the writer gets there soon only if it is asked to flush.
    pub(crate) const fn needs_flush(self) -> bool {
        matches!(self, Step::RootOfFlush | Step::Pack | Step::Sweep)
    }

    fn matches(self, method: &str, name: &str) -> bool {
        match self {
            Step::Increment => method == "PUT" && name.contains("/increments/"),
            Step::Manifest => method == "PUT" && name.contains("/manifests/"),
            Step::Root | Step::RootOfFlush => method == "PUT" && name.ends_with("/root"),
            Step::Pack => method == "PUT" && name.contains("/logs/"),
            Step::Sweep => method == "LIST",
        }
    }
}

struct Trap {
    step: Step,
    fault: Option<Fault>,
    action: Box<dyn FnOnce() + Send>,
}

/// An object that the bucket loses, damages or withholds.
struct Spoiled {
    /// The victim is the next object that is read from one of these folders.
    folders: Vec<String>,
    victim: Option<String>,
    fault: Fault,
}

impl Spoiled {
    fn strike(&mut self, name: &str) -> Option<Fault> {
        if self.victim.is_none() && self.folders.iter().any(|folder| name.contains(folder)) {
            self.victim = Some(name.to_owned());
        }
        (self.victim.as_deref() == Some(name)).then_some(self.fault)
    }
}

struct State {
    health: Health,
    may_hang: bool,
    random: Random,
    trap: Option<Trap>,
    spoiled: Option<Spoiled>,
    is_frozen: bool,
    n_faults: u64,
    n_deletions: u64,
}

impl State {
    fn fault_of(&mut self, method: &str, name: &str) -> Option<Fault> {
        if method == "GET"
            && let Some(fault) = self.spoiled.as_mut().and_then(|it| it.strike(name))
        {
            return Some(fault);
        }
        let fault = match self.trap.take_if(|trap| trap.step.matches(method, name)) {
            Some(Trap { fault, action, .. }) => {
                action();
                fault
            }
            None if self.is_frozen && Step::Root.matches(method, name) => Some(Fault::Status(403)),
            None => match self.health {
                Health::Good => None,
                Health::Flaky => self.random.happens(FAULT_PERCENT).then(|| self.any_fault()),
                Health::Down => Some(Fault::Status(503)),
            },
        };
        self.n_faults += u64::from(fault.is_some());
        self.n_deletions += u64::from(method == "DELETE");
        fault
    }

    fn any_fault(&mut self) -> Fault {
        if self.may_hang && self.random.within(1..=FAULTS_PER_HANG) == 1 {
            return Fault::Hang;
        }
        let time = Duration::from_millis(self.random.within(0..=400));
        match self.random.within(0..=5) {
            0 => Fault::Status(503),
            1 => Fault::Status(403),
            2 => Fault::LoseResponse,
            3 => Fault::Late(time),
            4 => Fault::Trickle(time),
            _ => Fault::Delay(time),
        }
    }
}

/// The bucket. Its health is good at first, since a new server needs a response before it starts.
pub(crate) struct FaultyBucket {
    pub(crate) s3: S3,
    pub(crate) url: String,
    state: Arc<Mutex<State>>,
}

impl FaultyBucket {
    pub(crate) fn start(seed: u64, may_hang: bool) -> FaultyBucket {
        let (s3, random) = (S3::start(), Random::new(seed));
        let state = State {
            health: Health::Good,
            may_hang,
            random,
            trap: None,
            spoiled: None,
            is_frozen: false,
            n_faults: 0,
            n_deletions: 0,
        };
        let state = Arc::new(Mutex::new(state));
        let shared = Arc::clone(&state);
        s3.set_faults(move |method, name| shared.lock().expect("a lock").fault_of(method, name));
        FaultyBucket { url: s3.url(PREFIX), s3, state }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("a lock")
    }

    pub(crate) fn set_health(&self, health: Health) {
        self.state().health = health;
    }

    /// Runs `work` while the root can't be replaced, so that no saved state expires.
    pub(super) fn with_frozen_root<T>(&self, work: impl FnOnce() -> T) -> T {
        self.state().is_frozen = true;
        let result = work();
        self.state().is_frozen = false;
        result
    }

    /// Runs `work` while one object in these folders is lost, damaged or withheld, for the servers too, and no other
    /// request fails. Also returns that object's name, if one was read.
    pub(super) fn with_spoiled<T>(
        &self,
        folders: Vec<String>,
        work: impl FnOnce() -> T,
    ) -> (T, Option<String>) {
        let mut state = self.state();
        let faults = [Fault::Missing, Fault::Damage, Fault::Status(403)];
        let fault = faults[state.random.within(0..=2) as usize];
        state.spoiled = Some(Spoiled { folders, victim: None, fault });
        let health = std::mem::replace(&mut state.health, Health::Good);
        drop(state);
        let result = work();
        self.set_health(health);
        (result, self.state().spoiled.take().and_then(|spoiled| spoiled.victim))
    }

    /// Runs `action` when the next request of this step arrives, and then gives that request the `fault`.
    pub(crate) fn at(
        &self,
        step: Step,
        fault: Option<Fault>,
        action: impl FnOnce() + Send + 'static,
    ) {
        self.state().trap = Some(Trap { step, fault, action: Box::new(action) });
    }

    /// Whether the request that [`FaultyBucket::at`] waits for is still to come.
    pub(crate) fn is_waiting(&self) -> bool {
        self.state().trap.is_some()
    }

    pub(crate) fn n_faults(&self) -> u64 {
        self.state().n_faults
    }

    /// The number of requests that delete objects.
    pub(crate) fn n_deletions(&self) -> u64 {
        self.state().n_deletions
    }
}
