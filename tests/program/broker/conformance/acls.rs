//! The APIs for ACLs, on a server that has none.

use kafka_protocol::messages::*;

use super::Case;
use crate::broker::wire::{message, text};
use crate::kafka::{Connection, code};

pub(super) fn describe_acls(&Case { wire, .. }: &Case, _: &mut Connection) {
    let response = wire.call(&message!(wire, DescribeAclsRequest { host_filter: None }));
    assert_eq!((response.error_code, response.resources.len()), (code::SECURITY_DISABLED, 0));
}

pub(super) fn create_acls(&Case { wire, .. }: &Case, _: &mut Connection) {
    let rule = message!(wire, create_acls_request::AclCreation { principal: text("User:ann") });
    let response = wire.call(&message!(wire, CreateAclsRequest { creations: vec![rule; 2] }));
    let codes = Vec::from_iter(response.results.iter().map(|result| result.error_code));
    assert_eq!(codes, [code::SECURITY_DISABLED; 2]);
}

pub(super) fn delete_acls(&Case { wire, .. }: &Case, _: &mut Connection) {
    let filter = message!(wire, delete_acls_request::DeleteAclsFilter { host_filter: None });
    let response = wire.call(&message!(wire, DeleteAclsRequest { filters: vec![filter; 2] }));
    let codes = Vec::from_iter(response.filter_results.iter().map(|result| result.error_code));
    assert_eq!(codes, [code::SECURITY_DISABLED; 2]);
}
