//! The injected faults: how each begins, and how an operator heals it.

use rustix::process::Signal;

use crate::cluster::Cluster;
use crate::device::Health;
use crate::network::{self, NAMES};
use crate::numbers::Numbers;

/// Kinds of fault. All but one leave a quorum at work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// The node is stopped in order.
    Stop,
    /// The node is killed.
    Kill,
    /// The node's machine loses its power.
    PowerCut,
    /// All machines lose their power.
    PowerCutOfAll,
    /// The node is paused, and its connections stay open.
    Pause,
    /// The node and the others don't reach each other.
    CutOff,
    /// What the node sends doesn't reach the others.
    Mute,
    /// What the others send doesn't reach the node.
    Deaf,
    /// Two nodes don't reach each other, and both reach the third one.
    HalfCut,
    /// The syncs of the node's disk take long.
    DiskSlow,
    /// The syncs of the node's disk hang.
    DiskHangs,
    /// Writes and syncs of the node's disk fail.
    DiskFails,
    /// The node's disk is so full that the node takes no more records.
    DiskNearlyFull,
    /// The node's disk has no space.
    DiskFull,
    /// The node comes back with an empty disk.
    DiskLost,
    /// The node's clock is wrong.
    WrongClock,
    /// The node's clock is ahead, and what it sends doesn't reach the others. Some of that arrives late, when the
    /// node has been started again with the right time.
    ClockSetBack,
}

const KINDS: [Kind; 17] = [
    Kind::Stop,
    Kind::Kill,
    Kind::PowerCut,
    Kind::PowerCutOfAll,
    Kind::Pause,
    Kind::CutOff,
    Kind::Mute,
    Kind::Deaf,
    Kind::HalfCut,
    Kind::DiskSlow,
    Kind::DiskHangs,
    Kind::DiskFails,
    Kind::DiskNearlyFull,
    Kind::DiskFull,
    Kind::DiskLost,
    Kind::WrongClock,
    Kind::ClockSetBack,
];

/// Those that may come while another node has a fault.
const SECOND_KINDS: [Kind; 6] =
    [Kind::Stop, Kind::Kill, Kind::PowerCut, Kind::Pause, Kind::DiskHangs, Kind::DiskFails];

/// One fault of one node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fault {
    pub(crate) kind: Kind,
    pub(crate) server: usize,
    /// How far the clock is off, if that is the fault.
    clock: &'static str,
}

impl Fault {
    /// Chooses a fault. Half of all hit the leader.
    pub(crate) fn choose(cluster: &Cluster, numbers: &mut Numbers) -> Fault {
        let kind = numbers.one_of(&KINDS);
        let any = numbers.below(NAMES.len() as u64) as usize;
        let hits_leader = numbers.one_in(2);
        let clock = numbers.one_of(&["-1h", "-15s", "-2s", "+2s", "+15s", "+1h"]);
        let leader = cluster.leader().filter(|_| hits_leader);
        Fault { kind, server: leader.unwrap_or(any), clock }
    }

    /// Chooses a fault of another node, so that there is no quorum until one of them is healed.
    pub(crate) fn choose_second(self, numbers: &mut Numbers) -> Option<Fault> {
        let kind = numbers.one_of(&SECOND_KINDS);
        let server = (self.server + 1 + numbers.below(2) as usize) % NAMES.len();
        let is_chosen = numbers.one_in(4) && self.kind != Kind::PowerCutOfAll;
        is_chosen.then_some(Fault { kind, server, clock: self.clock })
    }

    pub(crate) fn begin(self, cluster: &mut Cluster, numbers: &mut Numbers) -> Result<(), String> {
        // What only this node and one that lags behind have would be lost with another disk later. And a node that
        // starts on a full disk ends.
        if let Kind::DiskLost | Kind::DiskFull = self.kind {
            cluster.wait_until_ready()?;
        }
        let server = &mut cluster.servers[self.server];
        match self.kind {
            Kind::Stop => server.signal(Signal::TERM).and_then(|()| server.wait()),
            Kind::Kill => server.kill(),
            Kind::PowerCut => server.cut_power(numbers),
            Kind::PowerCutOfAll => cluster.cut_power(numbers),
            Kind::Pause => server.signal(Signal::STOP),
            Kind::CutOff | Kind::Mute | Kind::Deaf | Kind::HalfCut => network::cut(&self.links()),
            Kind::DiskSlow => server.change_health(Health::IsSlow),
            Kind::DiskHangs => server.change_health(Health::Hangs),
            Kind::DiskFails => server.change_health(Health::Fails),
            Kind::DiskNearlyFull => server.change_health(Health::IsNearlyFull),
            Kind::DiskFull => server.change_health(Health::IsFull),
            Kind::DiskLost => server.lose_disk(),
            Kind::WrongClock => server.kill().and_then(|()| server.start(Some(self.clock))),
            Kind::ClockSetBack => {
                server.kill()?;
                server.start(Some("+15s"))?;
                // Only over connections can anything arrive late.
                cluster.wait_until_ready()?;
                network::cut(&self.links())
            }
        }
    }

    /// The links that are cut, each from one node to another.
    fn links(self) -> Vec<(usize, usize)> {
        let [next, last] = [1, 2].map(|distance| (self.server + distance) % NAMES.len());
        let (to_next, from_next) = ((self.server, next), (next, self.server));
        let (to_last, from_last) = ((self.server, last), (last, self.server));
        match self.kind {
            Kind::Mute | Kind::ClockSetBack => vec![to_next, to_last],
            Kind::Deaf => vec![from_next, from_last],
            Kind::HalfCut => vec![to_next, from_next],
            _ => vec![to_next, to_last, from_next, from_last],
        }
    }

    pub(crate) fn heal(self, cluster: &mut Cluster) -> Result<(), String> {
        let server = &mut cluster.servers[self.server];
        match self.kind {
            Kind::Stop | Kind::Kill | Kind::PowerCut => server.start(None),
            Kind::PowerCutOfAll => cluster.start_all(),
            Kind::Pause => server.signal(Signal::CONT),
            Kind::CutOff | Kind::Mute | Kind::Deaf | Kind::HalfCut => network::heal(),
            Kind::DiskSlow | Kind::DiskHangs | Kind::DiskNearlyFull | Kind::DiskFull => {
                server.change_health(Health::Fine)
            }
            // A node that couldn't write has to be started again.
            Kind::DiskFails => {
                server.change_health(Health::Fine)?;
                server.kill()?;
                server.start(None)
            }
            Kind::DiskLost => {
                server.start(None)?;
                cluster.replace(self.server)
            }
            Kind::WrongClock => {
                server.kill()?;
                server.start(None)
            }
            Kind::ClockSetBack => {
                server.kill()?;
                server.start(None)?;
                network::heal()
            }
        }
    }
}
