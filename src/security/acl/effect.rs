//! Effects: how the rules that match a request lead to one decision.
//!
//! Casbin has an effector of its own, but that doesn't return the rule that decided, and panics on unknown effects.

use std::cell::Cell;

use casbin::{EffectKind, Effector, EffectorStream};

thread_local! {
    /// The rule that decided the last request on this thread. Casbin has no way to return it.
    static DECIDED_BY: Cell<Option<usize>> = const { Cell::new(None) };
}

/// How matching allow and deny rules are combined. Without a matching rule, all effects deny.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// One allow rule is enough. Policies have no deny rules.
    AllowOverride,
    /// One allow rule is enough, unless a deny rule matches.
    DenyOverride,
    /// The first matching rule decides.
    Priority,
}

impl Effect {
    /// Parses the expression of a model, in the form that Casbin has given it.
    pub(super) fn parse(expression: &str) -> Option<Effect> {
        let expression: String = expression.split_whitespace().collect();
        match expression.as_str() {
            "some(where(p_eft==allow))" => Some(Effect::AllowOverride),
            "some(where(p_eft==allow))&&!some(where(p_eft==deny))" => Some(Effect::DenyOverride),
            "priority(p_eft)||deny" => Some(Effect::Priority),
            _ => None,
        }
    }

    /// Returns the index of the rule that decided the last request on this thread, and forgets it.
    pub(super) fn decided_by() -> Option<usize> {
        DECIDED_BY.take()
    }
}

impl Effector for Effect {
    fn new_stream(&self, _expression: &str, _n_rules: usize) -> Box<dyn EffectorStream> {
        Box::new(Stream { effect: *self, next_rule: 0, allowed: false, decided_by: None })
    }
}

/// Combines the rules of one request, which Casbin passes one after the other.
struct Stream {
    effect: Effect,
    next_rule: usize,
    allowed: bool,
    decided_by: Option<usize>,
}

impl EffectorStream for Stream {
    /// Returns the decision. Casbin calls this once, after the last rule.
    fn next(&self) -> bool {
        DECIDED_BY.set(self.decided_by);
        self.allowed
    }

    /// Takes the result of the next rule, and returns whether the request is decided.
    fn push_effect(&mut self, kind: EffectKind) -> bool {
        let rule = self.next_rule;
        self.next_rule += 1;
        match (self.effect, kind) {
            (_, EffectKind::Indeterminate) | (Effect::AllowOverride, EffectKind::Deny) => false,
            (effect, EffectKind::Allow) => {
                self.allowed = true;
                self.decided_by.get_or_insert(rule);
                effect != Effect::DenyOverride
            }
            (_, EffectKind::Deny) => {
                self.allowed = false;
                self.decided_by = Some(rule);
                true
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use EffectKind::{Allow, Deny, Indeterminate};

    fn decide(effect: Effect, kinds: &[EffectKind]) -> (bool, Option<usize>) {
        let mut stream = effect.new_stream("", kinds.len());
        let _ = kinds.iter().any(|kind| stream.push_effect(*kind));
        (stream.next(), Effect::decided_by())
    }

    #[test]
    fn what_no_rule_allows_is_denied() {
        for effect in [Effect::AllowOverride, Effect::DenyOverride, Effect::Priority] {
            assert_eq!(decide(effect, &[]), (false, None));
            assert_eq!(decide(effect, &[Indeterminate]), (false, None));
            assert_eq!(decide(effect, &[Indeterminate, Allow, Allow]), (true, Some(1)));
        }
    }

    #[test]
    fn a_rule_that_denies_wins_or_the_first_does() {
        assert_eq!(decide(Effect::AllowOverride, &[Deny, Allow]), (true, Some(1)));
        assert_eq!(decide(Effect::DenyOverride, &[Allow, Deny]), (false, Some(1)));
        assert_eq!(decide(Effect::DenyOverride, &[Deny, Allow]), (false, Some(0)));
        assert_eq!(decide(Effect::Priority, &[Allow, Deny]), (true, Some(0)));
        assert_eq!(decide(Effect::Priority, &[Indeterminate, Deny, Allow]), (false, Some(1)));
    }

    #[test]
    fn effects_that_allow_by_default_are_not_known() {
        assert_eq!(Effect::parse("some(where (p_eft == allow))"), Some(Effect::AllowOverride));
        assert_eq!(Effect::parse("priority(p_eft) || deny"), Some(Effect::Priority));
        for expression in ["!some(where (p_eft == deny))", "", "allow"] {
            assert_eq!(Effect::parse(expression), None, "{expression}");
        }
    }
}
