//! The only client of a named log, so that it knows exactly what every node has to show. It creates the log, appends as
//! an idempotent producer, moves a cursor, truncates, deletes, and starts over. Each call is repeated blindly until it
//! has a response.
//!
//! Used by several test programs, each of which sends the calls in its own way.

/// How many logs a cluster has at a time.
pub(crate) const N_LOGS: u64 = 20;

pub(crate) const CURSOR: &str = "c";

/// A call about the owner's log. All but `Create` and `Read` are bound to its id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    Create,
    /// Reads the log by its name.
    Read,
    /// The first offset is also the sequence, and `not_before`.
    Append {
        first: u64,
        n_records: u64,
    },
    SetCursor {
        from: Option<u64>,
        to: u64,
    },
    Truncate {
        before: u64,
    },
    Delete,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// There was no response, or a transient error: the call may have had its effect.
    Failed,
    /// With the error's code.
    Rejected(String),
    Done,
    /// The first offset of an append, or the lowest one after a truncation.
    Offset(u64),
    Log {
        id: String,
        lowest: u64,
        values: Vec<String>,
        cursor: Option<u64>,
    },
}

#[derive(Clone, Debug)]
pub(crate) struct Owner {
    pub(crate) name: String,
    /// `None` until the log has been created and read.
    pub(crate) id: Option<String>,
    pub(crate) call: Call,
    /// Whether an attempt of this call has failed.
    is_retry: bool,
    exists: bool,
    /// Whether an attempt to create the log may still arrive, so that its name proves nothing once it is deleted.
    may_be_created_late: bool,
    deleted_ids: Vec<String>,
    /// The lowest offset that was seen, and the highest that was asked for.
    lowest: (u64, u64),
    next: u64,
    cursor: Option<u64>,
    pub(crate) n_batches: u64,
    pub(crate) n_retries: u64,
}

impl Owner {
    pub(crate) fn new(number: u64) -> Owner {
        Owner {
            name: format!("log{number}"),
            id: None,
            call: Call::Create,
            is_retry: false,
            exists: false,
            may_be_created_late: false,
            deleted_ids: Vec::new(),
            lowest: (0, 0),
            next: 0,
            cursor: None,
            n_batches: 0,
            n_retries: 0,
        }
    }

    pub(crate) fn value(&self, offset: u64) -> String {
        format!(
            "{} {offset} {}",
            self.id.as_deref().unwrap_or_default(),
            ".".repeat(offset as usize % 90)
        )
    }

    /// Whether no call is unfinished, so that [`Owner::check`] can be used.
    pub(crate) fn is_settled(&self) -> bool {
        !self.is_retry || self.call == Call::Read
    }

    /// Takes the answer to its call, and chooses the next one by `random`.
    pub(crate) fn note(&mut self, answer: &Answer, random: u64) -> Result<(), String> {
        if *answer == Answer::Failed {
            self.may_be_created_late |= self.call == Call::Create;
            self.is_retry = true;
            self.n_retries += 1;
            return Ok(());
        }
        let is_repeated =
            |code: &str| self.is_retry && *answer == Answer::Rejected(code.to_owned());
        let is_done = |code| *answer == Answer::Done || is_repeated(code);
        match (self.call.clone(), answer) {
            (Call::Create, _) if is_done("log_exists") => self.exists = true,
            (Call::Read, _) => self.check(answer)?,
            (Call::Append { first, n_records }, Answer::Offset(offset)) if *offset == first => {
                self.n_batches += u64::from(self.next == first);
                self.next = first + n_records;
            }
            (Call::SetCursor { to, .. }, _) if is_done("cursor_mismatch") => self.cursor = Some(to),
            (Call::Truncate { before }, &Answer::Offset(lowest)) if lowest >= self.lowest.0 => {
                self.lowest = (lowest, self.lowest.1.max(before));
            }
            (Call::Delete, _) if is_done("no_such_log") || is_repeated("log_replaced") => {
                self.forget()
            }
            (Call::Append { .. }, Answer::Offset(_)) => {
                return Err(format!("TWICE or LOST: {answer:?} to {self:?}"));
            }
            _ => return Err(format!("WRONG: {answer:?} to {self:?}")),
        }
        self.call = self.choose(random);
        self.is_retry = false;
        Ok(())
    }

    fn forget(&mut self) {
        self.deleted_ids.extend(self.id.take());
        self.exists = false;
        self.lowest = (0, 0);
        self.next = 0;
        self.cursor = None;
        if std::mem::take(&mut self.may_be_created_late) {
            let stem = self.name.split('-').next().unwrap_or_default();
            self.name = format!("{stem}-{}", self.deleted_ids.len());
        }
    }

    fn choose(&self, random: u64) -> Call {
        let kind = random % 20;
        let number = random / 20;
        match &self.call {
            Call::Create | Call::Delete => Call::Read,
            _ if !self.exists => Call::Create,
            // A retry although the batch was acknowledged.
            Call::Append { .. } if kind < 2 => self.call.clone(),
            _ if kind < 12 => Call::Append { first: self.next, n_records: 1 + number % 4 },
            _ if kind < 14 => Call::SetCursor { from: self.cursor, to: self.next },
            _ if kind < 18 => Call::Read,
            _ if kind < 19 => Call::Truncate { before: self.next - (number % 2) * self.next / 2 },
            _ => Call::Delete,
        }
    }

    /// Checks what a node shows under the log's name.
    pub(crate) fn check(&mut self, answer: &Answer) -> Result<(), String> {
        let is_right = match answer {
            Answer::Log { id, .. } if self.deleted_ids.contains(id) => {
                return Err(format!("DELETED, but read: {answer:?} to {self:?}"));
            }
            Answer::Log { id, lowest, values, cursor } if self.exists => {
                let is_same = self.id.get_or_insert_with(|| id.clone()) == id;
                let is_in_range = (self.lowest.0..=self.lowest.1).contains(lowest);
                self.lowest.0 = self.lowest.0.max(*lowest);
                let expected =
                    Vec::from_iter((*lowest..self.next).map(|offset| self.value(offset)));
                is_same && is_in_range && *values == expected && *cursor == self.cursor
            }
            _ => !self.exists && *answer == Answer::Rejected("no_such_log".to_owned()),
        };
        if is_right { Ok(()) } else { Err(format!("STALE or LOST: {answer:?} to {self:?}")) }
    }
}

/// What the owners of a cluster have done, in words.
pub(crate) fn summary<'a>(owners: impl Iterator<Item = &'a Owner>) -> String {
    let add = |[batches, retries, deletes]: [u64; 3], owner: &Owner| {
        [
            batches + owner.n_batches,
            retries + owner.n_retries,
            deletes + owner.deleted_ids.len() as u64,
        ]
    };
    let owners = Vec::from_iter(owners);
    let n_logs = owners.len();
    let [n_batches, n_retries, n_deletes] = owners.into_iter().fold([0; 3], add);
    format!(
        "in {n_logs} named logs {n_batches} batches, {n_retries} blind retries, {n_deletes} deletes"
    )
}
