//! A broker, and consumers that take the steps of the group protocol one by one.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use rustix::process::Signal;
use tempfile::TempDir;

use crate::kafka::{
    Batch, Commit, Connection, Fields, Join, Joined, Member, Outcome, Record, api, code,
};
use crate::servers::{Servers, proglog};
use crate::waiting::{PATIENCE, SHORT_PATIENCE, retry};

pub(crate) const GROUP: &str = "g";

/// A topic with three partitions.
pub(crate) const TOPIC: &str = "t";

pub(crate) fn block_on<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(work)
}

/// Waits until `condition` returns something.
pub(crate) fn until<T>(what: &str, mut condition: impl FnMut() -> Option<T>) -> T {
    retry(what, Duration::from_millis(10), SHORT_PATIENCE, || condition().ok_or_else(String::new))
}

/// Like [`until`], for the work of retention or of the packer. Those act once a second, so asking often only costs CPU
/// time.
pub(crate) fn until_tick<T>(what: &str, mut condition: impl FnMut() -> Option<T>) -> T {
    retry(what, Duration::from_millis(200), SHORT_PATIENCE, || condition().ok_or_else(String::new))
}

/// Like [`until_tick`], for a pass over many megabytes. It has a low priority, so a busy machine slows it down most.
pub(crate) fn until_long_pass<T>(what: &str, mut condition: impl FnMut() -> Option<T>) -> T {
    retry(what, Duration::from_secs(1), 3 * PATIENCE, || condition().ok_or_else(String::new))
}

/// A batch without compression that is large enough to be stored as it came.
pub(crate) fn large_uncompressed_batch() -> Batch {
    Batch::of(&vec![Record { timestamp: 1, ..Record::of(&[b'v'; 4000]) }; 20])
}

/// Like [`large_uncompressed_batch`], with the size of Java's default batches.
pub(crate) fn small_uncompressed_batch() -> Batch {
    Batch::of(&vec![Record { timestamp: 1, ..Record::of(&[b'v'; 400]) }; 40])
}

/// A standalone server that has [`TOPIC`].
pub(crate) struct Broker(pub(crate) Servers);

impl Broker {
    pub(crate) fn start() -> Broker {
        Broker::start_with(&[])
    }

    pub(crate) fn start_with(flags: &[&str]) -> Broker {
        let broker = Broker(block_on(Servers::standalone(flags)));
        broker.connect().create_topic(TOPIC, 3, &[]).expect("created");
        broker
    }

    pub(crate) fn address(&self) -> &str {
        &self.0.kafka[0]
    }

    pub(crate) fn connect(&self) -> Connection {
        Connection::to(self.address())
    }

    pub(crate) fn kill_and_restart(&mut self) {
        self.0.end(0, Signal::KILL);
        self.0.start_one(0);
        block_on(self.0.wait_for_status(0, "/readyz", 200));
    }

    /// A panic closes a connection just as a rejection does, so only the server's log tells them apart.
    pub(crate) fn assert_no_panic(mut self) {
        assert!(self.0.end(0, Signal::TERM), "the server ends well");
        assert!(!self.0.said(0).contains("panicked"), "the server has panicked");
    }
}

/// A standalone server that demands tokens, and has an ACL.
pub(crate) struct Guarded {
    pub(crate) servers: Servers,
    files: TempDir,
}

/// Writes a file that only its owner may read, and returns its path.
pub(crate) fn write_private(dir: &TempDir, name: &str, text: &str) -> String {
    let path = dir.path().join(name);
    fs::write(&path, text).expect("written");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).expect("private");
    path.display().to_string()
}

impl Guarded {
    pub(crate) fn start(policy: &str) -> Guarded {
        Guarded::start_by(policy, |flags| block_on(Servers::standalone(flags)))
    }

    /// Lets `start` start any servers with the flags for tokens and the ACL.
    pub(crate) fn start_by(policy: &str, start: impl FnOnce(&[&str]) -> Servers) -> Guarded {
        let files = tempfile::tempdir().expect("a directory");
        let key = write_private(&files, "key", "0f4e9a1c7b3d58e2a6c0f91d4b7e3a85c2d6f0b9e8a14c73");
        let policy = write_private(&files, "policy", policy);
        let flags = ["--token-key", &key, "--acl-policy-file", &policy];
        Guarded { servers: start(&flags), files }
    }

    /// Replaces the ACL of a standalone server, which reads it again soon.
    pub(crate) fn set_policy(&self, policy: &str) {
        write_private(&self.files, "policy", policy);
        self.servers.signal(0, Signal::HUP);
    }

    /// Issues a token that lasts for an hour.
    pub(crate) fn token(&self, who: &str) -> String {
        let key = self.files.path().join("key").display().to_string();
        let issue = ["token", "issue", "--sub", who, "--ttl", "1h", "--key", &key];
        block_on(proglog(&issue)).expect("a token").trim().to_owned()
    }

    /// Returns the flags with which a command logs in.
    pub(crate) fn flags(&self, who: &str) -> String {
        let file = write_private(&self.files, who, &self.token(who));
        format!("--server {} --token-file {file}", self.servers.grpc[0])
    }

    pub(crate) fn login(&self, who: &str) -> Connection {
        self.login_at(&self.servers.kafka[0], who)
    }

    pub(crate) fn login_at(&self, address: &str, who: &str) -> Connection {
        // A node closes the connection until a quorum has confirmed its stored rules. Clients then connect again.
        let mut connection = until("the server accepts a handshake", || {
            let mut connection = Connection::to(address);
            connection.send(api::SASL_HANDSHAKE, 1, &Fields::default().string("PLAIN"));
            connection.try_receive().map(|_| connection)
        });
        let plain = Fields::default().bytes(format!("\0\0{}", self.token(who)).as_bytes());
        assert_eq!(connection.call(api::SASL_AUTHENTICATE, 0, &plain).outcome(), Ok(()));
        connection
    }
}

/// A client of [`GROUP`] with a connection of its own.
pub(crate) struct Consumer {
    pub(crate) connection: Connection,
    pub(crate) member: Member,
    pub(crate) settings: Join,
}

impl Consumer {
    pub(crate) fn new(address: &str) -> Consumer {
        let connection = Connection::to(address);
        Consumer { connection, member: Member::outside(GROUP), settings: Join::default() }
    }

    pub(crate) fn with_instance(address: &str, instance: &str) -> Consumer {
        let mut consumer = Consumer::new(address);
        consumer.member.instance = Some(instance.to_owned());
        consumer
    }

    /// Sends JoinGroup. A new dynamic member gets its id first.
    pub(crate) fn send_join(&mut self) {
        if self.member.id.is_empty() && self.member.instance.is_none() {
            let response = self.connection.send_join(&self.member, self.settings).joined();
            assert_eq!(response.outcome, Err(code::MEMBER_ID_REQUIRED));
            self.member.id = response.id;
        }
        self.connection.send_join(&self.member, self.settings);
    }

    /// Waits for the response to JoinGroup, and adopts its generation.
    pub(crate) fn joined(&mut self) -> Joined {
        let joined = self.connection.joined();
        assert_eq!(joined.outcome, Ok(()));
        self.member.id.clone_from(&joined.id);
        self.member.generation = joined.generation;
        joined
    }

    pub(crate) fn join(&mut self) -> Joined {
        self.send_join();
        self.joined()
    }

    /// Sends SyncGroup without assignments, and returns the member's own.
    pub(crate) fn sync(&mut self) -> Outcome<String> {
        self.connection.send_sync(&self.member, &[]).synced()
    }

    /// Joins as the only member, and assigns itself "all".
    pub(crate) fn settle_alone(&mut self) {
        assert_eq!(self.join().members.len(), 1);
        let assigned =
            self.connection.send_sync(&self.member, &[(&self.member.id, "all")]).synced();
        assert_eq!(assigned.as_deref(), Ok("all"));
    }

    pub(crate) fn heartbeat(&mut self) -> Outcome<()> {
        self.connection.heartbeat(&self.member)
    }

    pub(crate) fn wait_for_rebalance(&mut self) {
        until("a rebalance", || {
            (self.heartbeat() == Err(code::REBALANCE_IN_PROGRESS)).then_some(())
        });
    }

    /// Commits an offset in partition 0 of [`TOPIC`].
    pub(crate) fn commit(&mut self, offset: i64) -> Outcome<()> {
        self.connection.commit(&self.member, Commit::new(TOPIC, 0, offset))
    }

    pub(crate) fn committed(&mut self) -> i64 {
        self.connection.committed(GROUP, TOPIC, 0).expect("an offset").offset
    }

    /// As the leader of a group of one, lets another consumer join. Returns both responses to JoinGroup.
    pub(crate) fn admit(&mut self, other: &mut Consumer) -> [Joined; 2] {
        other.send_join();
        self.wait_for_rebalance();
        [self.join(), other.joined()]
    }

    /// As the leader, assigns "first" to itself and "second" to the other member.
    pub(crate) fn share_with(&mut self, other: &mut Consumer) {
        other.connection.send_sync(&other.member, &[]);
        let assignments = [(&*self.member.id, "first"), (&*other.member.id, "second")];
        let own = self.connection.send_sync(&self.member, &assignments).synced();
        assert_eq!(own.as_deref(), Ok("first"));
        assert_eq!(other.connection.synced().as_deref(), Ok("second"));
    }
}

/// Returns the leader and the other member of a stable group.
pub(crate) fn stable_pair(address: &str) -> (Consumer, Consumer) {
    let mut leader = Consumer::new(address);
    let mut other = Consumer::new(address);
    leader.settle_alone();
    leader.admit(&mut other);
    leader.share_with(&mut other);
    (leader, other)
}

/// Whether the catalog of a directory records the use of a variant of `StoredFeature`. No command shows that.
pub(crate) fn uses_feature(dir: &std::path::Path, feature: &str) -> bool {
    let catalog = proglog::log::CatalogReader::open(dir).and_then(|reader| reader.load());
    let catalog = format!("{:?}", catalog.expect("a catalog"));
    let (_, rest) = catalog.split_once("features: {").expect("a set of features");
    rest.split_once('}').expect("its end").0.split(", ").any(|used| used == feature)
}
