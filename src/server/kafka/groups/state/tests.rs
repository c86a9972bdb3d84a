//! A randomized test. Clients join, sync, commit, leave, crash and repeat requests, and the group's invariants are
//! checked.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::{Group, Joined, Joiner, Phase, Reply};
use crate::server::kafka::groups::member::MemberMetadata;
use crate::wire::kafka::error_code as code;
use crate::wire::kafka::request::MemberId;

const SESSION: Duration = Duration::from_secs(10);
const REBALANCE: Duration = Duration::from_secs(30);

/// A client's view of its membership.
#[derive(Clone, Debug, Default)]
struct Client {
    member: MemberId,
    joined: Option<Joined>,
    assignment: Option<Vec<u8>>,
}

/// A simulated group with its clients and its storage. Requests are identified by their numbers.
struct World {
    group: Group<usize>,
    now: Instant,
    clients: Vec<Client>,
    /// The client of each request that waits, the id that it would get, and when it was sent.
    waiting: BTreeMap<usize, (usize, String, Instant)>,
    n_requests: usize,
    stored: Vec<u8>,
    /// The generation of the last commit that was accepted.
    last_commit: i32,
    /// The highest generation that was handed out, and the one that the coordinator keeps for forgotten groups.
    last_generation: i32,
    floor: i32,
}

impl World {
    /// The last client is a static member.
    fn new(n_clients: usize) -> World {
        let mut clients = vec![Client::default(); n_clients];
        clients[n_clients - 1].member.instance = Some("static".into());
        World {
            group: Group::after(0),
            now: Instant::now(),
            clients,
            waiting: Default::default(),
            n_requests: 0,
            stored: Default::default(),
            last_commit: 0,
            last_generation: 0,
            floor: 0,
        }
    }

    fn request(&mut self, client: usize, id: String) -> usize {
        self.n_requests += 1;
        self.waiting.insert(self.n_requests, (client, id, self.now));
        self.n_requests
    }

    fn join(&mut self, client: usize, subscription: u8) {
        let MemberId { id, instance } = self.clients[client].member.clone();
        let is_new = id.is_empty();
        let requires_known_id = client.is_multiple_of(2);
        let id = if is_new { format!("m{}", self.n_requests) } else { id };
        let names = if client == 0 { &["sticky", "range"][..] } else { &["range"] };
        let protocols = names.iter().map(|name| ((*name).to_owned(), vec![subscription])).collect();
        let metadata = MemberMetadata {
            instance,
            session_timeout: SESSION,
            rebalance_timeout: REBALANCE,
            protocols,
            ..MemberMetadata::default()
        };
        let request = self.request(client, id.clone());
        self.group.join(
            Joiner {
                id,
                connection: 0,
                is_new,
                requires_known_id,
                can_skip_assignment: requires_known_id,
                protocol_type: "consumer".into(),
                metadata,
            },
            request,
            self.now,
        );
    }

    /// The leader assigns each member the generation and its position.
    fn sync(&mut self, client: usize) {
        let Client { member, joined: Some(joined), .. } = self.clients[client].clone() else {
            return;
        };
        let assignment = |(position, (member, _)): (u8, (MemberId, _))| {
            (member.id, vec![joined.generation as u8, position])
        };
        let assignments = (0..).zip(joined.members.clone()).map(assignment).collect();
        let request = self.request(client, member.id.clone());
        self.group.sync((&member, joined.generation), assignments, request, self.now);
    }

    /// Returns whether the client holds partitions that it may commit.
    fn commit(&mut self, client: usize) -> bool {
        let Client { member, joined: Some(joined), assignment: Some(_) } = &self.clients[client]
        else {
            return false;
        };
        let is_accepted = self.group.check_commit(member, joined.generation, self.now).is_ok();
        if is_accepted {
            assert!(
                joined.generation >= self.last_commit,
                "ZOMBIE: an older generation has committed"
            );
            self.last_commit = joined.generation;
        }
        is_accepted
    }

    fn pass(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some(deadline) = self.group.next_deadline().filter(|deadline| *deadline <= end) {
            self.now = self.now.max(deadline);
            self.settle(true);
            assert!(
                self.group.next_deadline().is_none_or(|next| next > self.now),
                "the timer spins"
            );
        }
        self.now = end;
    }

    /// Does what the coordinator's task does.
    fn settle(&mut self, can_store: bool) {
        self.group.expire(self.now);
        let (unstored, replies) = self.group.take_output();
        if unstored.is_some() && !can_store {
            self.group.fail_to_store(replies, self.now);
            return self.settle(true);
        }
        if unstored.as_ref().is_some_and(Vec::is_empty) {
            self.floor = self.group.generation;
        }
        self.stored = unstored.unwrap_or(self.stored.clone());
        replies.into_iter().for_each(|(request, reply)| self.receive(request, reply));
        assert!(
            self.waiting.values().all(|(.., sent)| self.now - *sent <= REBALANCE),
            "a request waits too long"
        );
    }

    fn receive(&mut self, request: usize, reply: Reply) {
        let (client, id, _) = self.waiting.remove(&request).expect("one reply for each request");
        let client = &mut self.clients[client];
        match reply {
            Reply::Joined(joined) => {
                assert!(joined.generation >= self.last_generation, "the generation goes back");
                self.last_generation = joined.generation;
                assert!(joined.protocol == "range" || self.group.members.len() == 1);
                *client = Client {
                    member: MemberId { id, ..client.member.clone() },
                    joined: Some(joined),
                    assignment: None,
                };
            }
            Reply::Assigned(assignment) => {
                let stored = Group::<usize>::decode(&self.stored, self.now).expect("UNSTORED");
                assert_eq!(stored.members[&id].assignment, assignment, "UNSTORED");
                client.assignment = Some(assignment);
            }
            Reply::Rejected(code::MEMBER_ID_REQUIRED) => client.member.id = id,
            Reply::Rejected(code::UNKNOWN_MEMBER_ID | code::FENCED_INSTANCE_ID) => client.restart(),
            Reply::Rejected(_) => client.joined = None,
            Reply::Stored | Reply::Progress(_) => {}
        }
    }

    fn fail_over(&mut self) {
        self.group = Group::decode(&self.stored, self.now).unwrap_or(Group::after(self.floor));
        self.waiting.clear();
        assert!(self.group.generation >= self.last_generation, "the generation goes back");
    }

    /// Lets all clients follow the protocol, until each has a share of one generation.
    fn converge(&mut self) {
        for _ in 0..200 {
            for number in 0..self.clients.len() {
                let Client { member, joined, assignment } = self.clients[number].clone();
                match joined {
                    _ if self.waiting.values().any(|(client, ..)| *client == number) => {}
                    Some(_) if assignment.is_none() => self.sync(number),
                    Some(joined)
                        if self.group.heartbeat(&member, joined.generation, self.now).is_ok() => {}
                    _ => self.join(number, 0),
                }
                self.settle(true);
            }
            self.pass(Duration::from_secs(1));
        }
        assert!(
            self.group.phase == Phase::Stable && self.group.members.len() == self.clients.len()
        );
        assert!((0..self.clients.len()).all(|client| self.commit(client)));
        let shares =
            BTreeSet::from_iter(self.clients.iter().flat_map(|client| client.assignment.clone()));
        assert_eq!(shares.len(), self.clients.len(), "two members have the same partitions");
    }
}

impl Client {
    fn restart(&mut self) {
        *self = Client {
            member: MemberId { id: String::new(), ..self.member.clone() },
            ..Client::default()
        };
    }
}

#[test]
fn a_group_keeps_its_rules_and_converges_after_any_history() {
    for seed in 0..150 {
        println!("seed {seed}");
        let mut random = fastrand::Rng::with_seed(seed);
        let mut world = World::new(4);
        for _ in 0..150 {
            let client = random.usize(..4);
            match random.u8(..20) {
                0..=5 => world.join(client, random.u8(..2)),
                6..=11 => world.sync(client),
                12..=14 => drop(world.commit(client)),
                15 => drop(world.group.leave(&world.clients[client].member, world.now)),
                16 => world.clients[client].restart(),
                17 if random.u8(..4) == 0 => world.fail_over(),
                _ => world.pass(Duration::from_secs(random.u64(..8))),
            }
            world.settle(random.u8(..10) > 0);
        }
        world.converge();
        world.pass(SESSION + REBALANCE);
        assert!(
            world.group.next_deadline().is_none() && world.stored.is_empty(),
            "a dead group stays"
        );
    }
}

#[test]
fn neither_a_failover_nor_the_restart_of_a_static_member_causes_a_rebalance() {
    let mut world = World::new(3);
    world.converge();
    let generation = world.group.generation;
    let fenced = world.clients[2].clone();
    world.fail_over();
    world.clients[2].restart();
    world.converge();
    assert_eq!(
        (world.group.generation, &world.clients[2].assignment),
        (generation, &fenced.assignment)
    );
    assert_eq!(
        world.group.heartbeat(&fenced.member, generation, world.now),
        Err(code::FENCED_INSTANCE_ID)
    );
    assert_eq!(
        world.group.check_commit(&MemberId::default(), -1, world.now),
        Err(code::UNKNOWN_MEMBER_ID)
    );
}

#[test]
fn a_static_member_stays_until_its_session_ends() {
    for misses_sync_only in [false, true] {
        let mut world = World::new(2);
        world.join(1, 0);
        world.settle(true);
        let away = world.clients[1].member.id.clone();
        let member = world.group.members.get_mut(&away).expect("the leader");
        member.metadata.session_timeout = 10 * REBALANCE;
        member.renew_session(world.now);
        if misses_sync_only {
            // With nobody to lead, the next rebalance waits.
            world.pass(3 * REBALANCE);
        } else {
            world.sync(1);
        }
        for _ in 0..2 {
            world.join(0, 0);
            world.settle(true);
        }
        world.pass(REBALANCE);
        let joined = world.clients[0].joined.clone().expect("the rebalance has gone on");
        assert_eq!((&joined.leader, joined.members.len()), (&world.clients[0].member.id, 2));
        world.pass(5 * REBALANCE);
        assert!(world.group.members.contains_key(&away));
        world.pass(4 * REBALANCE);
        assert!(world.group.members.is_empty());
    }
}

#[test]
fn a_stored_group_has_these_bytes() {
    let mut world = World::new(1);
    world.converge();
    let golden: &[u8] = b"\x01\0\0\0\x01\0\x08consumer\0\x06sticky\0\x02m0\0\0\0\x01\0\x02m0\0\x06static\0\0\0\0\
        \0\0\x27\x10\0\0\x75\x30\0\0\0\x02\0\x06sticky\0\0\0\x01\0\0\x05range\0\0\0\x01\0\0\0\0\x02\x01\0";
    assert_eq!(world.stored, golden);
}
