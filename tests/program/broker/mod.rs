//! The program as a Kafka broker, through its socket. `tests/system/kafka/run` runs Kafka's own clients.
//!
//! - `coordinator`: joining, syncing, heartbeats, leaving, static members and timeouts
//! - `consumer_protocol`: handovers, commits, permissions and views of groups with the protocol of KIP-848
//! - `patterns`: what a pattern matches, and members that subscribe with one
//! - `full_groups`: whom a group rejects at its size limit
//! - `commits`: who may commit, and what a commit stores
//! - `administration`: groups on the command line, their permission, metrics and expiry
//! - `acls`: Kafka's APIs for stored rules, their limits and conditions, and where no credential may appear
//! - `audit`: the trace that removals leave in the server's log, through every interface
//! - `restarts`: groups and offsets after a kill, a failover, and the return of a deposed coordinator
//! - `replicated_transactions`: transactions through failovers, snapshots, damage and `cluster init`
//! - `transaction_kills`: transactions with aborts, zombies and delayed requests, while servers are killed
//! - `backups`: a backup has each transaction whole or not at all, and what is served or restored from it
//! - `deletions`: the log start offset after DeleteRecords, for every reader and in backups
//! - `leaders`: what clients are told when their leader stops, or loses its quorum
//! - `followers`: every node describes groups and returns their offsets
//! - `upgrades`: what is offered and accepted while a node is older, or down
//! - `rollbacks`: `--compatible-with`, and what operators are told about a rollback
//! - `retained_bytes`: a size limit in copies, across an upgrade, and beside a backlog
//! - `conformance`: every version of every API against the crate kafka-protocol
//! - `settings`: changing the settings of topics, and those that are rejected
//! - `definitions`: the texts of settings and the replication factor that a topic remembers; the cluster id
//! - `producer_codecs`: a topic is compressed because its producers compress
//! - `retries`: a stored batch is recognized after its topic's settings have changed
//! - `times`: a topic's rules for timestamps, through every interface
//! - `transactions`: fencing, what consumers see, pending offsets, the order of connections, and the ACL
//! - `operations`: deleting offsets; all that admin tools do, under an ACL and through a follower
//! - `unsupported`: Kafka's APIs that aren't offered, and its internal topics
//! - `logins`: SCRAM, PLAIN, lifetimes, and the connections of a removed user
//! - `managed_access`, `managed_kafka`: `users` and `acl` with `--kafka`, and stored users during a restart
//! - `stored_users`: Kafka's APIs for users, their logins in every interface, and `acl export` and `acl import`
//! - `requests`: every version of every API, truncated, and with lengths that lie
//! - `fetches`: what a connection keeps between its fetches is never stale
//! - `fetch_sessions`: incremental fetches beside full ones; lost sessions, their memory, turns and the ACL
//! - `compressed_fetches`: who gets which codec, and which of the producers' batches are sent again
//! - `stored_batches`, `stored_fetches`: a batch that is stored as it came gives every reader the same records
//! - `copied_batches`: backups, restores and snapshots keep compressed batches whole
//! - `fast_codecs`: when packs and copies keep batches of lz4 and snappy whole
//! - `uncompressed_batches`: the same for large batches without compression; their damage, and the size of their copies
//! - `operations_needed`: the operations of stored rules that each request needs, in every interface
//! - `sizes`: requests above the limit of the server, and records above that of their topic
//! - `batches`: record batches with each codec, and damaged ones
//!
//! `layouts` has requests in the notation of `schema`, `wire` the connection for the crate, `fetcher` a consumer that
//! decompresses, and `support` the broker and its consumers.

mod acls;
mod administration;
mod audit;
mod backups;
mod batches;
mod commits;
mod compressed_fetches;
mod conformance;
mod consumer_protocol;
mod coordinator;
mod copied_batches;
mod definitions;
mod deletions;
mod fast_codecs;
mod fetch_sessions;
mod fetcher;
mod fetches;
mod followers;
mod full_groups;
mod layouts;
mod leaders;
mod logins;
mod managed_access;
mod managed_kafka;
mod operations;
mod operations_needed;
mod patterns;
pub(crate) mod producer_codecs;
mod replicated_transactions;
mod requests;
mod restarts;
mod retained_bytes;
mod retries;
mod rollbacks;
mod schema;
mod settings;
mod size_limits;
mod sizes;
mod stored_batches;
mod stored_fetches;
mod stored_users;
pub(crate) mod support;
mod times;
mod transaction_kills;
mod transactions;
mod uncompressed_batches;
mod unsupported;
mod upgrades;
mod wire;
