//! The injected faults: how each begins, and how an operator heals it.

use rustix::process::Signal;

use crate::cluster::{Cluster, until};
use crate::device::Health;
use crate::liveness;
use crate::network::{self, Loss, NAMES};
use crate::numbers::Numbers;

/// Kinds of fault. Those of all machines leave no quorum at work.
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
    /// The node's large packets don't reach the others.
    LargePacketsLost,
    /// The others can't connect to the node, while it connects to them.
    PortBlocked,
    /// The node can't connect to the others, while they connect to it.
    CallsBlocked,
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
    /// The node's disk has no inode.
    NoInodes,
    /// The node is started on a disk without space.
    StartOnFullDisk,
    /// All disks are nearly full, and the leader changes.
    AllNearlyFull,
    /// All disks have few inodes left, and the leader changes.
    AllFewInodes,
    /// No disk has space.
    AllFull,
    /// No disk has an inode.
    AllNoInodes,
    /// The node comes back with an empty disk.
    DiskLost,
    /// The node comes back with an older copy of its WAL, while the others have all records.
    OldWal,
    /// The node's clock is wrong.
    WrongClock,
    /// The node's clock is ahead, and what it sends doesn't reach the others. Some of that arrives late, when the
    /// node has been started again with the right time.
    ClockSetBack,
}

pub(crate) const KINDS: [Kind; 27] = [
    Kind::Stop,
    Kind::Kill,
    Kind::PowerCut,
    Kind::PowerCutOfAll,
    Kind::Pause,
    Kind::CutOff,
    Kind::Mute,
    Kind::Deaf,
    Kind::HalfCut,
    Kind::LargePacketsLost,
    Kind::PortBlocked,
    Kind::CallsBlocked,
    Kind::DiskSlow,
    Kind::DiskHangs,
    Kind::DiskFails,
    Kind::DiskNearlyFull,
    Kind::DiskFull,
    Kind::NoInodes,
    Kind::StartOnFullDisk,
    Kind::AllNearlyFull,
    Kind::AllFewInodes,
    Kind::AllFull,
    Kind::AllNoInodes,
    Kind::DiskLost,
    Kind::OldWal,
    Kind::WrongClock,
    Kind::ClockSetBack,
];

/// Those that may come while another node has a fault.
const SECOND_KINDS: [Kind; 6] =
    [Kind::Stop, Kind::Kill, Kind::PowerCut, Kind::Pause, Kind::DiskHangs, Kind::DiskFails];

impl Kind {
    pub(crate) const fn hits_all(self) -> bool {
        matches!(
            self,
            Kind::PowerCutOfAll
                | Kind::AllNearlyFull
                | Kind::AllFewInodes
                | Kind::AllFull
                | Kind::AllNoInodes
        )
    }
}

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
    pub(crate) fn choose(kinds: &[Kind], cluster: &Cluster, numbers: &mut Numbers) -> Fault {
        let kind = numbers.one_of(kinds);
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
        // Without one of the others, an old WAL may lose acknowledged records: see `old_wal`.
        let is_chosen = numbers.one_in(4) && !self.kind.hits_all() && self.kind != Kind::OldWal;
        is_chosen.then_some(Fault { kind, server, clock: self.clock })
    }

    pub(crate) fn begin(self, cluster: &mut Cluster, numbers: &mut Numbers) -> Result<(), String> {
        // What only this node and one that lags behind have would be lost with another disk later. And a node that
        // starts on a full disk ends, and one without a leader sends no large packet.
        if let Kind::DiskLost
        | Kind::OldWal
        | Kind::DiskFull
        | Kind::NoInodes
        | Kind::AllFull
        | Kind::AllNoInodes
        | Kind::LargePacketsLost = self.kind
        {
            cluster.wait_until_ready()?;
        }
        let server = &mut cluster.servers[self.server];
        match self.kind {
            Kind::Stop => server.signal(Signal::TERM).and_then(|()| server.wait()),
            Kind::Kill => server.kill(),
            Kind::PowerCut => server.cut_power(numbers),
            Kind::PowerCutOfAll => cluster.cut_power(numbers),
            Kind::Pause => server.signal(Signal::STOP),
            Kind::CutOff | Kind::Mute | Kind::Deaf | Kind::HalfCut => {
                network::cut(Loss::All, &self.links())
            }
            Kind::LargePacketsLost => {
                network::cut(Loss::Large, &self.links())?;
                liveness::send_large_append(self.server)
            }
            Kind::PortBlocked | Kind::CallsBlocked => network::cut(Loss::Calls, &self.links()),
            Kind::DiskSlow => server.change_health(Health::IsSlow),
            Kind::DiskHangs => server.change_health(Health::Hangs),
            Kind::DiskFails => server.change_health(Health::Fails),
            Kind::DiskNearlyFull => server.change_health(Health::IsNearlyFull),
            Kind::DiskFull => server.change_health(Health::IsFull),
            Kind::NoInodes => server.change_health(Health::HasNoInodes),
            Kind::StartOnFullDisk => self.start_on_full_disk(cluster),
            Kind::AllNearlyFull => self.fill_nearly(cluster, Health::IsNearlyFull),
            Kind::AllFewInodes => self.fill_nearly(cluster, Health::HasFewInodes),
            Kind::AllFull => cluster.change_all_disks(Health::IsFull),
            Kind::AllNoInodes => cluster.change_all_disks(Health::HasNoInodes),
            Kind::DiskLost => server.lose_disk(),
            Kind::OldWal => self.start_with_old_wal(cluster),
            Kind::WrongClock => server.kill().and_then(|()| server.start(Some(self.clock))),
            Kind::ClockSetBack => {
                server.kill()?;
                server.start(Some("+15s"))?;
                // Only over connections can anything arrive late.
                cluster.wait_until_ready()?;
                network::cut(Loss::All, &self.links())
            }
        }
    }

    /// The node may end or run, but mustn't hang.
    fn start_on_full_disk(self, cluster: &mut Cluster) -> Result<(), String> {
        let server = &mut cluster.servers[self.server];
        server.kill()?;
        server.change_health(Health::IsFull)?;
        server.start(None)?;
        until("NO PROGRESS: a node on a full disk ends, or finishes its start", || {
            if server.has_ended() {
                return Ok(());
            }
            let path = "GET /v1/log?allow_unconfirmed=true";
            liveness::call(self.server, path, "", &[200]).map(drop)
        })
    }

    /// The next leader has to commit entries on those disks, too.
    fn fill_nearly(self, cluster: &mut Cluster, health: Health) -> Result<(), String> {
        liveness::prepare()?;
        cluster.change_all_disks(health)?;
        liveness::appends_are_rejected()?;
        let leader = cluster.leader().unwrap_or(self.server);
        cluster.servers[leader].kill()?;
        cluster.servers[leader].start(None)?;
        liveness::can_be_freed()
    }

    fn start_with_old_wal(self, cluster: &mut Cluster) -> Result<(), String> {
        cluster.servers[self.server].save_wal()?;
        liveness::serves(self.server)?;
        cluster.servers[self.server].restore_wal()?;
        let mut others = (0..NAMES.len()).filter(|other| *other != self.server);
        others.try_for_each(liveness::serves)?;
        cluster.servers[self.server].start(None)
    }

    /// The links that are cut, each from one node to another.
    fn links(self) -> Vec<(usize, usize)> {
        let [next, last] = [1, 2].map(|distance| (self.server + distance) % NAMES.len());
        let to_next = (self.server, next);
        let from_next = (next, self.server);
        let to_last = (self.server, last);
        let from_last = (last, self.server);
        match self.kind {
            Kind::Mute | Kind::ClockSetBack | Kind::LargePacketsLost | Kind::CallsBlocked => {
                vec![to_next, to_last]
            }
            Kind::Deaf | Kind::PortBlocked => vec![from_next, from_last],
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
            Kind::CutOff
            | Kind::Mute
            | Kind::Deaf
            | Kind::HalfCut
            | Kind::LargePacketsLost
            | Kind::PortBlocked
            | Kind::CallsBlocked => network::heal(),
            Kind::DiskSlow
            | Kind::DiskHangs
            | Kind::DiskNearlyFull
            | Kind::DiskFull
            | Kind::NoInodes => server.change_health(Health::Fine),
            Kind::StartOnFullDisk => {
                server.change_health(Health::Fine)?;
                if server.has_ended() { server.start(None) } else { Ok(()) }
            }
            Kind::AllNearlyFull | Kind::AllFewInodes | Kind::AllFull | Kind::AllNoInodes => {
                cluster.change_all_disks(Health::Fine)
            }
            Kind::OldWal => cluster.replace_disk(self.server),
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
