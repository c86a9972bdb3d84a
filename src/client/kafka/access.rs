//! Lists and changes a cluster's ACL rules and users.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::brokers::Brokers;
use super::calls::KafkaClient;
use super::config::Address;
use super::error::{KafkaError, KafkaErrorKind, check_code, unavailable};
use crate::log::access::{AclRule, ScramMechanism};
use crate::net::first_success;
use crate::security::syntax::credential::{ITERATIONS, ScramHash};
use crate::security::{Password, new_salted_password};
use crate::wire::kafka::acls::AclBinding;
use crate::wire::kafka::error_code::{NOT_CONTROLLER, RESOURCE_NOT_FOUND, SECURITY_DISABLED};
use crate::wire::kafka::queries::Query;
use crate::wire::kafka::queries::acls::{CreateAcls, DeleteAcls, DescribeAcls};
use crate::wire::kafka::queries::topics::DescribeConfigs;
use crate::wire::kafka::queries::users::{AlterUser, DescribeUsers};
use crate::wire::kafka::users::{CredentialChange, SaltedPassword};

const TO_CHANGE: &str = "Alter on the cluster";

/// A broker's settings by name. Kafka hides the values of those that only its plugins know.
pub(crate) type BrokerSettings = BTreeMap<String, Option<String>>;

impl KafkaClient {
    /// All ACL rules, as the broker lists them.
    pub(crate) fn rules(&self) -> Result<Vec<AclBinding>, KafkaError> {
        self.retry(|| async move {
            let (_, described) = self.brokers.ask_any(&DescribeAcls).await?;
            check(described.error, &described.message, "Describe on the cluster")?;
            Ok(described.rules)
        })
    }

    /// The names of all users with SCRAM credentials.
    pub(crate) fn users(&self) -> Result<Vec<String>, KafkaError> {
        self.retry(|| async move {
            let (_, (code, names)) = self.brokers.ask_any(&DescribeUsers).await?;
            check(code, "", "Describe on the cluster").map(|()| names)
        })
    }

    /// Adds ACL rules, in one request. Adding a rule again changes nothing, so this is safe to repeat.
    pub(crate) fn add_rules(&self, rules: &[AclRule]) -> Result<(), KafkaError> {
        self.retry(|| async move {
            let (broker, results) = send_change(&self.brokers, &CreateAcls { rules }).await?;
            check_each(&broker, &results, rules.len())
        })
    }

    /// Deletes exactly these ACL rules, in one request. Deleting a missing one changes nothing, so a retry is safe.
    pub(crate) fn delete_rules(&self, rules: &[AclRule]) -> Result<(), KafkaError> {
        self.retry(|| async move {
            let (broker, results) = send_change(&self.brokers, &DeleteAcls { rules }).await?;
            check_each(&broker, &results, rules.len())
        })
    }

    /// Sets a user's password for one mechanism, which creates a missing user.
    pub(crate) fn set_password(
        &self,
        user: &str,
        hash: ScramHash,
        password: &Password,
    ) -> Result<(), KafkaError> {
        let change = password_change(user, hash, Some(password));
        self.retry(|| alter_user(&self.brokers, &change)).map(drop)
    }

    /// Deletes a user's password for one mechanism. Returns whether the last attempt has found one.
    pub(crate) fn delete_password(&self, user: &str, hash: ScramHash) -> Result<bool, KafkaError> {
        let change = password_change(user, hash, None);
        self.retry(|| alter_user(&self.brokers, &change))
    }

    /// The settings of the first broker that responds. `None` if the cluster is proglog.
    pub(crate) fn broker_settings(&self) -> Result<Option<BrokerSettings>, KafkaError> {
        self.retry(|| broker_settings(&self.brokers))
    }
}

/// The change that gives a user this password, or with `None` deletes the user's password.
fn password_change(user: &str, hash: ScramHash, password: Option<&Password>) -> CredentialChange {
    let mechanism = match hash {
        ScramHash::Sha256 => ScramMechanism::Sha256,
        ScramHash::Sha512 => ScramMechanism::Sha512,
    };
    let new = password.map(|password| {
        let (salt, salted) = new_salted_password(hash, password);
        SaltedPassword {
            iterations: ITERATIONS.get().cast_signed(),
            salt: Bytes::copy_from_slice(&salt),
            hashed: Bytes::copy_from_slice(salted.expose()),
        }
    });
    CredentialChange { user: user.to_owned(), mechanism: mechanism.number(), new }
}

/// Makes one attempt. Returns false if the change deletes a credential that doesn't exist.
async fn alter_user(brokers: &Brokers, change: &CredentialChange) -> Result<bool, KafkaError> {
    let (broker, results) = send_change(brokers, &AlterUser { change }).await?;
    if change.new.is_none()
        && matches!(results[..], [(code, _)] if code == RESOURCE_NOT_FOUND.number)
    {
        return Ok(false);
    }
    check_each(&broker, &results, 1).map(|()| true)
}

/// Sends a change to a broker, and to the controller if that broker declines, as it does in a Kafka with ZooKeeper.
/// The controller comes second, since the user may be able to reach only the given broker.
async fn send_change<Q: Query<Response = Vec<(i16, String)>>>(
    brokers: &Brokers,
    change: &Q,
) -> Result<(Address, Q::Response), KafkaError> {
    let (broker, results) = brokers.ask_in_turn(change).await?;
    if results.iter().all(|(code, _)| *code != NOT_CONTROLLER.number) {
        return Ok((broker, results));
    }
    let layout = brokers.layout(Some(&[])).await?;
    match layout.controller.and_then(|id| layout.brokers.get(&id)) {
        Some(controller) if *controller != broker => {
            Ok((controller.clone(), brokers.ask(controller, change).await?))
        }
        _ => Ok((broker, results)),
    }
}

/// One attempt of [`KafkaClient::broker_settings`].
async fn broker_settings(brokers: &Brokers) -> Result<Option<BrokerSettings>, KafkaError> {
    let layout = brokers.layout(Some(&[])).await?;
    if layout.is_of_proglog() {
        return Ok(None);
    }
    let attempts = layout.brokers.iter().map(|(&id, address)| async move {
        let described = brokers.ask(address, &DescribeConfigs::Broker(id)).await?.pop();
        described.ok_or_else(|| unavailable(format!("{address} doesn't describe itself")))
    });
    let described = first_success(attempts.collect()).await.map_err(|errors| {
        errors.into_iter().next().unwrap_or_else(|| unavailable("no broker is known"))
    })?;
    check(described.error, &described.message, "DescribeConfigs on the cluster")?;
    Ok(Some(described.configs.into_iter().map(|(name, value, _)| (name, value)).collect()))
}

/// Checks the results of a request that has `n_changes` entries.
fn check_each(
    broker: &Address,
    results: &[(i16, String)],
    n_changes: usize,
) -> Result<(), KafkaError> {
    if results.len() != n_changes {
        let message = format!("{broker} doesn't report the result of each change");
        return Err(KafkaErrorKind::Protocol.because(message));
    }
    results.iter().try_for_each(|(code, message)| check(*code, message, TO_CHANGE))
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
