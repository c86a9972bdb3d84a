//! The client's calls. They block, retry transient errors, and end promptly when the caller asks them to stop.

use std::collections::BTreeSet;
use std::panic::resume_unwind;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc::{self, Receiver};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::access::BrokerSettings;
use super::brokers::Brokers;
use super::config::KafkaConfig;
use super::error::{KafkaError, KafkaErrorKind};
use super::reading::{Delivery, Reading};
use super::topics::Each;
use super::types::{Cluster, Groups, Offsets, PartitionId, PartitionRange, Setting, Topic};
use super::{access, groups, topics};
use crate::log::access::AclRule;
use crate::security::Password;
use crate::security::syntax::credential::ScramHash;
use crate::wire::kafka::acls::AclBinding;

/// How often a call looks whether it should stop.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A client of one Kafka cluster.
pub(crate) struct KafkaClient {
    brokers: Arc<Brokers>,
    is_stopped: Box<dyn Fn() -> bool + Send + Sync>,
    /// The runtime's one thread fetches and decodes records.
    runtime: Runtime,
}

impl KafkaClient {
    /// Makes a client, which connects with its first call. Calls fail with `Interrupted` once `is_stopped` is true.
    pub(crate) fn new(
        config: KafkaConfig,
        is_stopped: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Result<KafkaClient, KafkaError> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.map_err(|error| {
            KafkaErrorKind::Unavailable.because(format!("can't start the runtime: {error}"))
        })?;
        let brokers = Arc::new(Brokers::new(config));
        Ok(KafkaClient { brokers, is_stopped: Box::new(is_stopped), runtime })
    }

    /// The cluster's id, and all topics that the user may describe.
    pub(crate) fn metadata(&self) -> Result<Cluster, KafkaError> {
        self.call(|| topics::cluster(&self.brokers, None), topic_errors)
    }

    /// Describes topics by name, in this order. The error of a topic tells whether it is missing or hidden by the ACL.
    pub(crate) fn topics(&self, names: &[String]) -> Result<Vec<Topic>, KafkaError> {
        Ok(self.call(|| topics::cluster(&self.brokers, Some(names)), topic_errors)?.topics)
    }

    /// The bounds of partitions, in this order.
    pub(crate) fn offsets(&self, partitions: &[PartitionId]) -> Result<Each<Offsets>, KafkaError> {
        self.call(|| topics::offsets(&self.brokers, partitions), |each| errors(each))
    }

    /// All settings of topics, in this order.
    pub(crate) fn settings(&self, names: &[String]) -> Result<Each<Vec<Setting>>, KafkaError> {
        self.call(|| topics::settings(&self.brokers, names), |each| errors(each))
    }

    /// All groups that the user may see, with their members and committed offsets. The `known` groups are among
    /// them if they have offsets, even if no broker lists them.
    pub(crate) fn groups(&self, known: &BTreeSet<String>) -> Result<Groups, KafkaError> {
        self.call(|| groups::groups(&self.brokers, known), |_| Vec::new())
    }

    /// All ACL rules, as the broker lists them.
    pub(crate) fn rules(&self) -> Result<Vec<AclBinding>, KafkaError> {
        self.call(|| access::rules(&self.brokers), |_| Vec::new())
    }

    /// The names of all users with SCRAM credentials.
    pub(crate) fn users(&self) -> Result<Vec<String>, KafkaError> {
        self.call(|| access::users(&self.brokers), |_| Vec::new())
    }

    /// Adds ACL rules, in one request.
    pub(crate) fn add_rules(&self, rules: &[AclRule]) -> Result<(), KafkaError> {
        self.call(|| access::add_rules(&self.brokers, rules), |_| Vec::new())
    }

    /// Deletes exactly these ACL rules, in one request.
    pub(crate) fn delete_rules(&self, rules: &[AclRule]) -> Result<(), KafkaError> {
        self.call(|| access::delete_rules(&self.brokers, rules), |_| Vec::new())
    }

    /// Sets a user's password for one mechanism, which creates a missing user.
    pub(crate) fn set_password(
        &self,
        user: &str,
        hash: ScramHash,
        password: &Password,
    ) -> Result<(), KafkaError> {
        let change = access::password_change(user, hash, Some(password));
        self.call(|| access::alter_user(&self.brokers, &change), |_| Vec::new()).map(drop)
    }

    /// Deletes a user's password for one mechanism. Returns whether the last attempt has found one.
    pub(crate) fn delete_password(&self, user: &str, hash: ScramHash) -> Result<bool, KafkaError> {
        let change = access::password_change(user, hash, None);
        self.call(|| access::alter_user(&self.brokers, &change), |_| Vec::new())
    }

    /// Whether the brokers are proglog's, and not Kafka's.
    pub(crate) fn is_proglog(&self) -> Result<bool, KafkaError> {
        Ok(self.call(|| self.brokers.layout(Some(&[])), |_| Vec::new())?.is_of_proglog())
    }

    /// The settings of one of Kafka's brokers. `None` if the cluster is proglog.
    pub(crate) fn broker_settings(&self) -> Result<Option<BrokerSettings>, KafkaError> {
        self.call(|| access::broker_settings(&self.brokers), |_| Vec::new())
    }

    /// Connects and logs in now, and not only with the first call.
    pub(crate) fn connected(self) -> Result<KafkaClient, KafkaError> {
        self.wait_for(self.brokers.contact())??;
        Ok(self)
    }

    /// Begins to read the committed records of these ranges.
    pub(crate) fn read(&self, ranges: Vec<PartitionRange>) -> Chunks<'_> {
        let skipped: Arc<[_]> = ranges.iter().map(|_| AtomicBool::new(false)).collect();
        // The channel and the task each hold a chunk, so two are ready while the caller stores a third.
        let (sender, receiver) = mpsc::channel(1);
        let reading = Reading::new(Arc::clone(&self.brokers), ranges, Arc::clone(&skipped), sender);
        Chunks { client: self, receiver, skipped, task: Some(self.runtime.spawn(reading.run())) }
    }

    fn call<T, F: Future<Output = Result<T, KafkaError>>>(
        &self,
        attempt: impl Fn() -> F,
        errors: impl Fn(&T) -> Vec<&KafkaError>,
    ) -> Result<T, KafkaError> {
        self.wait_for(async {
            self.brokers.contact().await?;
            self.brokers.retries().run(attempt, errors).await
        })?
    }

    fn wait_for<F: Future>(&self, future: F) -> Result<F::Output, KafkaError> {
        self.runtime.block_on(async {
            let mut future = pin!(future);
            while !(self.is_stopped)() {
                if let Ok(output) = timeout(CHECK_INTERVAL, &mut future).await {
                    return Ok(output);
                }
            }
            Err(KafkaErrorKind::Interrupted.because("the request to Kafka was interrupted"))
        })
    }
}

fn topic_errors(cluster: &Cluster) -> Vec<&KafkaError> {
    cluster.topics.iter().filter_map(|topic| topic.error.as_ref()).collect()
}

fn errors<T>(each: &[Result<T, KafkaError>]) -> Vec<&KafkaError> {
    each.iter().filter_map(|result| result.as_ref().err()).collect()
}

/// The chunks of several ranges. One range follows the other, in an order that suits the brokers. Each ends either with
/// a chunk that reaches its end, or with its own error. Dropping this cancels the rest.
pub(crate) struct Chunks<'a> {
    client: &'a KafkaClient,
    receiver: Receiver<Delivery>,
    skipped: Arc<[AtomicBool]>,
    task: Option<JoinHandle<()>>,
}

impl Chunks<'_> {
    /// Returns the index of a range with its next chunk, or `None` after the last. The outer error is `Interrupted`.
    pub(crate) fn next_chunk(&mut self) -> Result<Option<Delivery>, KafkaError> {
        while let Some(delivery) = self.client.wait_for(self.receiver.recv())? {
            if !self.skipped[delivery.0].load(Ordering::Relaxed) {
                return Ok(Some(delivery));
            }
        }
        // A panic closes the channel, too, and must not look like the end of the records.
        if let Some(task) = self.task.take()
            && let Err(failure) = self.client.wait_for(task)?
        {
            resume_unwind(failure.into_panic());
        }
        Ok(None)
    }

    /// Gives up a range, so that nothing more of it is returned.
    pub(crate) fn skip(&mut self, index: usize) {
        self.skipped[index].store(true, Ordering::Relaxed);
    }
}

impl Drop for Chunks<'_> {
    fn drop(&mut self) {
        if let Some(task) = &self.task {
            task.abort();
        }
    }
}
