//! Who gets in: every route and every method, for every kind of caller, over TLS and mutual TLS.
//!
//! - `matrix`: each route and method with each caller; one that isn't listed fails the test
//! - `passwords`: a user's streams end with the user, and browsers aren't asked for a password
//! - `policies`: patterns, mistakes in a model, the files of spreadsheets, and the policy of `deploy/acl`
//! - `teams`: a team can't move another's groups, and is told what it lacks
//! - `schemas`: a record's id reveals no schema of another topic
//! - `reloads`: certificates and policies replaced while requests are in flight
//! - `streams`: a stream ends when its caller may have no more of it
//!
//! `callers` makes certificates and tokens, good and bad; `server` is a protected one.

mod matrix;
mod passwords;
mod policies;
mod reloads;
mod schemas;
mod server;
mod streams;
mod teams;
