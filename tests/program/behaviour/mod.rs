//! One list of rules for logs, topics, cursors, groups, holds and producers. Each rule is checked through every
//! interface that can express it, standalone and in a cluster. A failure names its rule and its interface.
//!
//! - `rules`: the list, and the features that each rule needs
//! - `interfaces`: the library, HTTP, gRPC, the Rust client and Kafka's protocol, and the features that each lacks
//! - `deployments`: the servers, which rules share
//! - `case`: one run of a rule
//! - `runner`: runs the cases
//!
//! `PROGLOG_RULE=words` runs only the cases whose names have these words; name a test that has some. `--nocapture`
//! shows which rules an interface can't express. Most tests here are slow, and need `--include-ignored`. Those in
//! `every_route` run a cluster's rules through all its routes, and all rules on servers that evict each record.

mod case;
mod deployments;
mod interfaces;
mod rules;
mod runner;

use deployments::{
    ROOMY, TIGHT, cluster, embedded_log, evicting_cluster, evicting_standalone, standalone,
};
use runner::{run_concurrently, run_in_turn};

#[test]
#[ignore = "slow; .ci/run runs it"]
fn named_logs_of_a_standalone_server() {
    run_concurrently(&standalone(ROOMY));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn default_log_and_limits_of_a_standalone_server() {
    run_in_turn(&standalone(TIGHT));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn evicted_records_of_a_standalone_server() {
    let deployment = evicting_standalone(ROOMY).only(&["HTTP", "gRPC", "Kafka"]);
    run_concurrently(&deployment.only_rules("records::"));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn named_logs_of_a_cluster() {
    run_concurrently(&cluster(ROOMY).only(&["gRPC at a follower", "Kafka"]));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn default_log_and_limits_of_a_cluster() {
    run_in_turn(&cluster(TIGHT).only(&["HTTP at a follower"]));
}

#[test]
fn named_logs_over_grpc() {
    run_concurrently(&standalone(ROOMY).only(&["gRPC"]));
}

#[test]
fn an_embedded_log() {
    run_in_turn(&embedded_log());
}

/// In a debug build a case costs a cluster several times as much, so the tests above take only some routes.
mod every_route {
    use super::*;

    #[test]
    #[ignore = "takes a minute; .ci/run release runs it"]
    fn of_a_cluster() {
        run_concurrently(&cluster(ROOMY));
        run_in_turn(&cluster(TIGHT));
    }

    #[test]
    #[ignore = "takes a minute; .ci/run release runs it"]
    fn of_an_evicting_standalone_server() {
        run_concurrently(&evicting_standalone(ROOMY));
        run_in_turn(&evicting_standalone(TIGHT));
    }

    #[test]
    #[ignore = "takes a minute; .ci/run release runs it"]
    fn of_an_evicting_cluster() {
        let routes = ["HTTP at a follower", "gRPC at a follower", "Kafka"];
        run_concurrently(&evicting_cluster(ROOMY).only(&routes));
        run_in_turn(&evicting_cluster(TIGHT).only(&routes[..1]));
    }
}
