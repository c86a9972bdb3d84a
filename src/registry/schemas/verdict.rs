//! Why a schema is rejected, and the bound on the work of checking it.

use std::fmt::{self, Display};

use crate::decoding::{DecodeError, shortened};

/// The most steps for all checks of one request.
const MAX_STEPS: usize = 5_000_000;

/// What it counts to remember a pair of types. So the bound on the steps also bounds the memory.
pub(super) const PAIR_STEPS: usize = 8;

/// Comparing or copying this much text takes about as long as a step.
const STEP_BYTES: usize = 64;

/// A schema is invalid or exceeds a limit. The message continues a sentence such as "The schema is invalid: ".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct SchemaError(String);

impl SchemaError {
    pub(super) fn new(cause: impl Into<String>) -> SchemaError {
        SchemaError(shortened(cause.into()))
    }

    /// Puts the part of the schema that has the fault, such as "the field `id`", before the cause.
    pub(super) fn within(self, part: impl Display) -> SchemaError {
        SchemaError(format!("in {}, {}", shortened(part.to_string()), self.0))
    }
}

impl From<DecodeError> for SchemaError {
    fn from(error: DecodeError) -> SchemaError {
        SchemaError(error.brief())
    }
}

/// Why a reader may fail on a writer's records. The message continues a sentence that says which schema is which.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Incompatibility {
    /// Empty for the schema as a whole.
    place: String,
    reason: String,
    /// False if the check couldn't tell whether the two are compatible.
    is_decided: bool,
}

impl Incompatibility {
    pub(super) fn conflict(place: impl Display, reason: impl Into<String>) -> Incompatibility {
        let place = shortened(place.to_string());
        Incompatibility { place, reason: shortened(reason.into()), is_decided: true }
    }

    pub(super) fn undecided(place: impl Display, reason: impl Into<String>) -> Incompatibility {
        Incompatibility { is_decided: false, ..Incompatibility::conflict(place, reason) }
    }
}

impl Display for Incompatibility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.place.is_empty() {
            write!(f, "at `{}`, ", self.place)?;
        }
        f.write_str(&self.reason)?;
        if !self.is_decided {
            f.write_str(
                ", so the check can't decide. If you know that the change is safe, set the \
                 subject's compatibility level to NONE for this registration",
            )?;
        }
        Ok(())
    }
}

/// The steps that the checks of one request have taken. A step is about one comparison of two types or fields.
#[derive(Debug, Default)]
pub(crate) struct Steps(usize);

impl Steps {
    /// Counts steps at `place`. Once it has failed, it always does.
    pub(super) fn take(
        &mut self,
        n_steps: usize,
        place: impl Display,
    ) -> Result<(), Incompatibility> {
        self.0 = self.0.saturating_add(n_steps);
        if self.are_used_up() {
            let reason = format!("comparing the schemas takes more than {MAX_STEPS} steps");
            return Err(Incompatibility::undecided(place, reason));
        }
        Ok(())
    }

    /// Counts the steps for comparing, hashing or copying a text.
    pub(super) fn take_text(
        &mut self,
        n_bytes: usize,
        place: impl Display,
    ) -> Result<(), Incompatibility> {
        self.take(1 + n_bytes / STEP_BYTES, place)
    }

    pub(super) const fn are_used_up(&self) -> bool {
        self.0 > MAX_STEPS
    }
}
