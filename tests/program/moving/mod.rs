//! `backup --kafka`, with a server of this program as the source. `tests/system/kafka/moving.py` runs the manual's
//! commands.
//!
//! - `records`: what is copied, in a first run, in later ones and after a kill
//! - `settings`: what the settings of topics become, and what a server on the copy keeps
//! - `groups`: committed offsets, the summary, and `--final`
//! - `rules`: other histories, gaps, `--prune`, `--exclude`, and topics that fail
//! - `empty_fetches`: a response without records is no gap
//! - `outages`: a source that is down when the command starts
//! - `logins`: TLS, certificates, passwords, and an ACL
//! - `recorded`: transactions, from the responses of a real Kafka
//! - `whole_batches`: which compressed batches stay as they are
//!
//! `support` has the source and its copy, and `proxy` a broker that intercepts requests.

mod empty_fetches;
mod groups;
mod logins;
mod outages;
mod proxy;
mod recorded;
mod records;
mod rules;
mod settings;
mod support;
mod whole_batches;
