//! Decides whether a caller's need is met.

use super::Guard;
use crate::security::access_error::{AccessError, CredentialKind};
use crate::security::identity::Identity;
use crate::security::need::{Need, Resource};

impl Guard {
    /// Whether the policy file meets a need. A custom model may take long to decide, but holds up no other task.
    pub(crate) fn file_allows(&self, identity: &Identity, on: Resource<'_>, need: Need) -> bool {
        if identity.is_stored {
            return false;
        }
        let Some(list) = &self.access_list else { return true };
        let Some(name) = identity.subject.name() else { return false };
        let object = on.object(&self.log_name);
        need.actions().any(|action| list.allows(name, &object, action))
    }

    /// Whether a need is met. A denial is neither counted nor logged.
    pub(crate) fn allows(&self, identity: &Identity, on: Resource<'_>, need: Need) -> bool {
        self.file_allows(identity, on, need)
    }

    /// Like [`Guard::allows`]. A denial is counted and logged.
    pub(crate) fn require_allowed(
        &self,
        identity: &Identity,
        on: Resource<'_>,
        need: Need,
    ) -> Result<(), AccessError> {
        if self.allows(identity, on, need) {
            return Ok(());
        }
        let object = on.object(&self.log_name);
        self.denied(&identity.subject, &object, need.action());
        Err(AccessError::denied(need.action(), &object))
    }

    /// Checks again, during a stream, that the caller's credentials are valid and its need is met.
    pub(crate) fn require_still_for(
        &self,
        identity: &Identity,
        on: Resource<'_>,
        need: Need,
    ) -> Result<(), AccessError> {
        self.require_unexpired(&identity.subject, need.action())
            .map_err(|_| AccessError::Unauthenticated(CredentialKind::Outdated))?;
        self.require_allowed(identity, on, need)
    }
}
