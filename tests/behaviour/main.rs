//! One list of what a log does, checked through the library, HTTP and gRPC, the latter two also on a named log, and on the
//! leader and a follower of a cluster. An interface that behaves differently fails by name.
//!
//! - `rules`: what holds for each of them
//! - `interfaces`: the three interfaces, as the rules use them
//! - `nodes`: the nodes of a cluster, as tests/cluster starts them

mod interfaces;
#[allow(dead_code, reason = "tests/cluster uses the rest")]
#[path = "../support/nodes.rs"]
mod nodes;
mod rules;

use interfaces::{Grpc, Http, Interface, Library, Role};

/// Makes a test of each rule for each interface.
macro_rules! through_each_interface {
    ($($rule:ident),* $(,)?) => {
        mod library {
            $(#[tokio::test] async fn $rule() { crate::rules::$rule(&crate::Library::open().await).await; })*
        }
        mod http {
            $(
                #[tokio::test]
                async fn $rule() {
                    crate::rules::$rule(&crate::Http::open(crate::Role::Alone).await).await;
                }
            )*
        }
        mod grpc {
            $(
                #[tokio::test]
                async fn $rule() {
                    crate::rules::$rule(&crate::Grpc::open(crate::Role::Alone).await).await;
                }
            )*
        }
        mod http_of_named_log {
            $(
                #[tokio::test]
                async fn $rule() {
                    crate::rules::$rule(&crate::Http::open(crate::Role::Named).await).await;
                }
            )*
        }
        mod grpc_of_named_log {
            $(
                #[tokio::test]
                async fn $rule() {
                    crate::rules::$rule(&crate::Grpc::open(crate::Role::Named).await).await;
                }
            )*
        }
        mod http_of_leader {
            $(
                #[tokio::test]
                async fn $rule() {
                    crate::rules::$rule(&crate::Http::open(crate::Role::Leader).await).await;
                }
            )*
        }
        mod http_of_follower {
            $(
                #[tokio::test]
                async fn $rule() {
                    crate::rules::$rule(&crate::Http::open(crate::Role::Follower).await).await;
                }
            )*
        }
        mod grpc_of_leader {
            $(
                #[tokio::test]
                async fn $rule() {
                    crate::rules::$rule(&crate::Grpc::open(crate::Role::Leader).await).await;
                }
            )*
        }
        mod grpc_of_follower {
            $(
                #[tokio::test]
                async fn $rule() {
                    crate::rules::$rule(&crate::Grpc::open(crate::Role::Follower).await).await;
                }
            )*
        }
    };
}

through_each_interface!(
    offsets_are_dense_from_0,
    a_batch_gets_offsets_in_a_row,
    a_value_comes_back_byte_for_byte,
    an_empty_value_is_a_record,
    an_expected_offset_that_holds_appends,
    an_expected_offset_that_does_not_hold_appends_nothing,
    a_batch_of_nothing_is_rejected,
    a_record_over_the_limit_is_rejected_with_its_batch,
    an_offset_past_the_end_is_out_of_range,
    a_range_is_read_in_order,
    the_end_of_the_log_is_an_empty_range,
    what_is_not_there_yet_is_waited_for,
    removed_records_are_out_of_range_and_the_rest_is_there,
);
