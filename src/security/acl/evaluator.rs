//! Asks Casbin, and caches its verdicts. Casbin runs the matcher on one rule after the other, which takes milliseconds
//! for a large policy. A reload replaces the evaluator, and so empties the cache.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread::available_parallelism;

use casbin::{CoreApi, Enforcer, NullAdapter};
use futures_util::FutureExt;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;
use tokio::task::block_in_place;

use super::effect::Effect;
use super::model::Model;
use super::policy::Policy;
use super::verdicts::{Request, Verdict, Verdicts};
use super::wildcard;
use crate::locks::RwLock;

const MAX_CACHE_BYTES: usize = 64 << 20;

pub(super) struct Evaluator {
    enforcer: Enforcer,
    has_rules: bool,
    cache: RwLock<Verdicts>,
    /// A server's evaluations take at most half of the cores. They take turns in order, so one long list of topics
    /// holds up another caller for one evaluation only.
    turns: Semaphore,
}

impl Evaluator {
    pub(super) fn new(model: Model, policy: &Policy) -> Result<Evaluator, String> {
        // The rules come from memory, so the future is ready at once.
        let enforcer = Enforcer::new(model.casbin, NullAdapter).now_or_never();
        let mut enforcer =
            enforcer.ok_or("it can't be read")?.map_err(|error| error.to_string())?;
        wildcard::register(&mut enforcer);
        enforcer.set_effector(Box::new(model.effect));
        for (fields, _) in &policy.rules {
            enforcer.get_mut_model().add_policy("p", "p", fields.clone());
        }
        for fields in &policy.roles {
            enforcer.get_mut_model().add_policy("g", "g", fields.clone());
        }
        enforcer.build_role_links().map_err(|error| error.to_string())?;
        Ok(Evaluator {
            enforcer,
            has_rules: !policy.rules.is_empty(),
            cache: RwLock::default(),
            turns: Semaphore::new(available_parallelism().map_or(1, |n| n.get().div_ceil(2))),
        })
    }

    /// The cached verdict, or else Casbin's, which is computed on this thread.
    pub(super) fn verdict(&self, request: Request<'_>) -> Verdict {
        if let Some(verdict) = self.cached(request) {
            return verdict;
        }
        let verdict = self.evaluate(request).unwrap_or_else(|reason| {
            tracing::error!("ACL: {reason}; denied");
            Verdict::Failed
        });
        let mut cache = self.cache.write();
        cache.insert(request, verdict);
        let _removed = cache.shrink_to(MAX_CACHE_BYTES);
        drop(cache);
        verdict
    }

    /// Like [`Evaluator::verdict`], for a server. Before an evaluation, this thread hands its other tasks over to
    /// another one. That is rare enough to afford, and checks can stay synchronous, as in the `poll` of a stream.
    pub(super) fn verdict_for_server(&self, request: Request<'_>) -> Verdict {
        self.cached(request).unwrap_or_else(|| match Handle::try_current() {
            Ok(runtime) if runtime.runtime_flavor() == RuntimeFlavor::MultiThread => {
                block_in_place(|| {
                    let _turn = runtime.block_on(self.turns.acquire());
                    self.verdict(request)
                })
            }
            // A runtime with one thread has no other to hand them to.
            _ => self.verdict(request),
        })
    }

    fn cached(&self, request: Request<'_>) -> Option<Verdict> {
        self.cache.read().get(request)
    }

    /// Asks Casbin, without the cache.
    pub(super) fn evaluate(&self, request: Request<'_>) -> Result<Verdict, String> {
        let fields = (request.subject, request.object, request.action.as_str());
        // Some of Casbin's functions panic on some arguments. The enforcer has no state that a panic could break.
        let enforced = catch_unwind(AssertUnwindSafe(|| self.enforcer.enforce(fields)));
        let enforced = enforced.map_err(|_| "evaluation failed: Casbin panicked".to_owned())?;
        let is_allowed = enforced.map_err(|error| format!("evaluation failed: {error}"))?;
        // An empty policy has no rule, but Casbin asks the matcher about an empty one, which may match.
        Ok(match Effect::decided_by().filter(|_| self.has_rules) {
            Some(index) if is_allowed => Verdict::AllowedBy(index as u32),
            Some(index) => Verdict::DeniedBy(index as u32),
            None => Verdict::NoRule,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::{Arc, mpsc};
    use std::time::Duration;

    use super::*;
    use crate::security::acl::action::Action;
    use crate::security::acl::model::DEFAULT_MODEL;

    const REQUEST: Request = Request { subject: "bob", object: "mine", action: Action::Produce };
    const PATIENCE: Duration = Duration::from_secs(30);

    fn evaluator() -> Evaluator {
        let model = Model::parse(DEFAULT_MODEL).expect("a model");
        let policy = Policy::parse("p, bob, mine, produce", Path::new("p.csv"), &model);
        Evaluator::new(model, &policy.expect("a policy")).expect("an evaluator")
    }

    #[test]
    fn casbin_is_asked_only_once_about_a_request() {
        let mut evaluator = evaluator();
        assert_eq!(evaluator.verdict_for_server(REQUEST), Verdict::AllowedBy(0));
        evaluator.enforcer.get_mut_model().clear_policy();
        assert_eq!(evaluator.evaluate(REQUEST), Ok(Verdict::NoRule));
        assert_eq!(evaluator.verdict_for_server(REQUEST), Verdict::AllowedBy(0));
    }

    #[test]
    fn the_only_worker_serves_others_while_an_evaluation_is_unfinished() {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build();
        let runtime = runtime.expect("a runtime");
        let evaluator = Arc::new(evaluator());
        // The evaluation can't end while the test has this lock, since it has to store its verdict.
        let cache = evaluator.cache.read();
        let (served, others) = mpsc::channel();
        let asked = Arc::clone(&evaluator);
        let verdict = runtime.spawn(async move {
            tokio::spawn(async move { served.send(()) });
            asked.verdict_for_server(REQUEST)
        });
        let other = others.recv_timeout(PATIENCE);
        drop(cache);
        assert_eq!(other, Ok(()), "the evaluation holds up the worker");
        assert_eq!(runtime.block_on(verdict).expect("no panic"), Verdict::AllowedBy(0));
    }
}
