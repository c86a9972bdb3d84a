//! Lists a cluster's ACL rules and users, and adds rules. Each function here makes one attempt.

use super::brokers::Brokers;
use super::error::{KafkaError, KafkaErrorKind, check_code, unavailable};
use crate::log::access::AclRule;
use crate::wire::kafka::acls::AclBinding;
use crate::wire::kafka::error_code::{NOT_CONTROLLER, SECURITY_DISABLED};
use crate::wire::kafka::queries::acls::{CreateAcls, DescribeAcls};
use crate::wire::kafka::queries::users::DescribeUsers;

pub(super) async fn rules(brokers: &Brokers) -> Result<Vec<AclBinding>, KafkaError> {
    let (_, described) = brokers.ask_any(&DescribeAcls).await?;
    check(described.error, &described.message, "Describe on the cluster")?;
    Ok(described.rules)
}

pub(super) async fn users(brokers: &Brokers) -> Result<Vec<String>, KafkaError> {
    let (_, (code, names)) = brokers.ask_any(&DescribeUsers).await?;
    check_code(code, "Describe on the cluster").map(|()| names)
}

/// Adding a rule again changes nothing, so this is safe to repeat.
pub(super) async fn add_rules(brokers: &Brokers, rules: &[AclRule]) -> Result<(), KafkaError> {
    let (broker, results) = brokers.ask_any(&CreateAcls { rules }).await?;
    if results.len() != rules.len() {
        let message = format!("{broker} doesn't report the result of each rule");
        return Err(KafkaErrorKind::Protocol.because(message));
    }
    results.iter().try_for_each(|(code, message)| check(*code, message, "Alter on the cluster"))
}

/// Like [`check_code`], but quotes the broker's reason for a rejection.
fn check(code: i16, message: &str, permission: &str) -> Result<(), KafkaError> {
    if code == NOT_CONTROLLER.number {
        return Err(unavailable("the cluster has no controller"));
    }
    if code == SECURITY_DISABLED.number {
        let error = KafkaErrorKind::Protocol.because("the server has no ACL");
        return Err(error.hint("Kafka needs an authorizer, and proglog needs --stored-access"));
    }
    check_code(code, permission).map_err(|error| match error.kind {
        KafkaErrorKind::Protocol if !message.is_empty() => {
            KafkaErrorKind::Protocol.because(format!("the server rejects the request: {message}"))
        }
        _ => error,
    })
}
