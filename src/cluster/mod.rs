//! Several servers that hold the same log. What one of them acknowledges is on the devices of a majority, and survives the
//! loss of any minority.
//!
//! ```text
//! node            a server, from its start with an empty directory to its end
//! founding        how a server without a cluster joins or founds one; `plan` decides which
//! cluster_log     the log for clients: appends, reads
//! appends         the way of batches to the leader, over `forward` if that is another server
//! reads           how a server makes sure that it has all that was committed
//! proposals       the leader's side of appends; `entries`: which batches share an entry
//! member          what these parts share: consensus, and calls to the other members
//! own_vote        how a new server gets a vote without a person
//! majority        whether a majority is there after a change of the voters
//! peers_server    the port for peers
//! contact         how the members keep in touch
//! neighbours      what the others say of themselves; `channels`: the connections to them; `status`: what is wrong
//! clock           whether a server's time is right; `disk`: whether it has room
//! refusal         whether this server takes appends; `readiness`: whether clients should ask another one
//! retention       which records the leader removes
//! incidents       lines in the server's log for who is on call
//! leaders         changes of the leader; `figures`: what the metrics show
//! consensus       Raft
//! offline         what is done while a server is stopped
//! thread          where openraft runs, what feeds it, and what servers tell each other
//! machine         files, threads and connections, which may be simulated
//! ```

mod appends;
mod change_router;
mod channels;
mod clock;
mod cluster_log;
mod config;
mod consensus;
mod contact;
mod damage;
mod diagnosis;
mod directory;
mod disk;
mod disk_monitor;
mod due_verdicts;
mod entries;
mod figures;
mod forward;
mod founding;
mod health;
mod incidents;
mod keepalive;
mod lag_monitor;
mod lags;
mod leaders;
mod machine;
mod majority;
mod member;
mod neighbours;
mod node;
mod node_state;
mod offline;
mod own_vote;
mod peer;
mod peers_server;
mod plan;
mod proposals;
mod protocol;
mod readiness;
mod reads;
mod refusal;
mod remote_read;
mod retention;
#[cfg(feature = "simulation")]
mod simulated_machine;
#[cfg(feature = "simulation")]
pub mod simulation;
mod status;
mod thread;
mod trust;
mod verdict;
mod voters;

pub use cluster_log::ClusterLog;
pub use config::{NodeConfig, PeerTls, Seeds};
pub use consensus::Timing;
pub use node::Node;
pub use offline::{Membership, StoppedServer};
pub use peer::{Peer, parse_address, parse_name};
pub(crate) use proposals::MAX_RECORD_BYTES;
