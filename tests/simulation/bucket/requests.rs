//! Decides what happens to each request to the bucket.

use std::time::Duration;

use proglog::testing::cluster::simulation::{Fault, MemoryBucket};

use crate::cluster::Cluster;
use crate::random::Random;
use crate::world::World;

/// A kind of request: its method, and the beginning of its object's name.
type Kind = (&'static str, &'static str);

pub(super) const GET_ROOT: Kind = ("GET", "root");
pub(super) const PUT_ROOT: Kind = ("PUT", "root");
pub(super) const PUT_MANIFEST: Kind = ("PUT", "manifests/");

/// The longest time that a request to a healthy bucket takes.
const MAX_LATENCY_MS: u64 = 20;

/// The longest time that a request hangs, or takes effect after it has failed. It outlasts a failover.
const MAX_HANG_MS: u64 = 4000;

/// How the bucket behaves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Health {
    #[default]
    Healthy,
    /// Some requests fail, hang, lose their responses, or take effect late.
    Flaky,
    /// Like `Flaky`, but only for writes of the root. So most cycles get as far as their commit point.
    FlakyRoot,
    /// All requests fail.
    Away,
    /// All requests succeed at once, for a restore between two steps of the simulation.
    Instant,
}

/// The faults that requests will meet, and how many they have met.
#[derive(Debug, Default)]
pub(super) struct Requests {
    pub(super) health: Health,
    /// The fault for the next request of a kind.
    planned: Option<(Kind, Fault)>,
    /// The requests that have met a random fault.
    pub(super) n_faults: u64,
    pub(super) n_deletes: u64,
}

/// Lets the world decide about all requests to a bucket.
pub(super) fn connect(bucket: &MemoryBucket, world: World) {
    bucket.set_faults(move |method, name| {
        let state = &mut *world.state();
        state.backup.as_mut()?.requests.decide(method, name, &mut state.random)
    });
}

impl Requests {
    fn decide(&mut self, method: &str, name: &str, random: &mut Random) -> Option<Fault> {
        let is = |kind: Kind| method == kind.0 && name.starts_with(kind.1);
        if let Some((_, fault)) = self.planned.take_if(|(kind, _)| is(*kind)) {
            return Some(fault);
        }
        self.n_deletes += u64::from(method == "DELETE");
        let latency = Duration::from_millis(random.within(0..=MAX_LATENCY_MS));
        let percent = match self.health {
            Health::Instant => return None,
            Health::Away => return Some(Fault::Fail(latency)),
            Health::Flaky | Health::FlakyRoot if is(PUT_ROOT) => 60,
            Health::Flaky => 8,
            Health::Healthy | Health::FlakyRoot => 0,
        };
        if !random.happens(percent) {
            return Some(Fault::Delay(latency));
        }
        self.n_faults += 1;
        let hang = Duration::from_millis(random.within(0..=MAX_HANG_MS));
        Some(match random.within(0..=4) {
            0 => Fault::Fail(latency),
            1 => Fault::Fail(hang),
            2 => Fault::Delay(hang),
            3 => Fault::LoseResponse,
            _ => Fault::Late(hang),
        })
    }
}

impl Cluster {
    /// Returns the bucket's health so far.
    pub(super) fn set_bucket_health(&self, health: Health) -> Health {
        self.backup(|backup| std::mem::replace(&mut backup.requests.health, health))
    }

    /// Lets time pass until a node sends a request of this kind, which meets the fault.
    pub(super) fn run_until_request(&mut self, kind: Kind, fault: Fault) {
        self.backup(|backup| backup.requests.planned = Some((kind, fault)));
        self.run_until("STANDSTILL: a node sends a request to the bucket", |cluster| {
            cluster.backup(|backup| backup.requests.planned.is_none())
        });
    }
}
