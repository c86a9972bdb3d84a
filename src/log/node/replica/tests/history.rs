//! Entries as a leader would decide them, and the state that each has to lead to.

use std::collections::BTreeMap;

use super::random::Random;
use crate::log::format::producer::ProducerStamp;
use crate::log::node::replica::{Command, Extent, Replica, Round};
use crate::log::{Cursor, Edit, LogId, LogName, LogSettings, NewRecord, Offset, Origin};

/// The state of a log as clients see it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Seen {
    pub(super) name: String,
    pub(super) lowest: u64,
    pub(super) values: Vec<String>,
    pub(super) cursor: Option<u64>,
    pub(super) settings: LogSettings,
    /// The state of a consumer group; only in the default log.
    pub(super) group: Option<Vec<u8>>,
}

pub(super) type Model = BTreeMap<LogId, Seen>;

pub(super) fn seen_in(replica: &Replica) -> Model {
    let catalog = replica.catalog();
    let logs = catalog.logs().map(|entry| {
        let log = replica.log(entry.id).expect("a listed log");
        let Extent { first_local: lowest, append_offset: next, .. } = log.extent();
        let read = |offset| replica.with_log(&log, |log| log.committed().read(Offset(offset)));
        let value = |offset| String::from_utf8(read(offset).unwrap().value.to_vec()).unwrap();
        let values = (lowest.0..next.0).map(value).collect();
        assert!(
            read(next.0).is_err() && lowest.0.checked_sub(1).is_none_or(|at| read(at).is_err())
        );
        let cursor = entry.cursor("c").map(|cursor| cursor.offset.0);
        let name = entry.name.to_string();
        let settings = entry.settings;
        let group = catalog.groups().next().filter(|_| entry.name.is_default());
        let group = group.map(|(_, state)| state.to_vec());
        (entry.id, Seen { name, lowest: lowest.0, values, cursor, settings, group })
    });
    logs.collect()
}

#[derive(Debug)]
pub(super) struct History {
    pub(super) rounds: Vec<Vec<u8>>,
    /// The state before each entry, and after the last one.
    pub(super) models: Vec<Model>,
    last_round: u64,
}

impl History {
    pub(super) fn empty() -> History {
        let default = Seen { name: "@default".to_owned(), ..Seen::default() };
        let models = vec![Model::from([(LogId::default(), default)])];
        History { rounds: Vec::new(), models, last_round: 0 }
    }

    pub(super) fn random(seed: u64, n_rounds: usize) -> History {
        let mut history = History::empty();
        let random = &mut Random::new(seed);
        for _ in 0..n_rounds {
            let mut model = history.last().clone();
            let commands = (0..random.within(1..=3)).map(|_| {
                let (log, command) = random_command(&model, random);
                execute(&mut model, log, &command);
                (log, command)
            });
            let commands = commands.collect();
            match random.happens(10) {
                true => history.push_orphan(commands),
                false => history.push(commands),
            }
        }
        history
    }

    pub(super) fn last(&self) -> &Model {
        self.models.last().unwrap()
    }

    pub(super) fn push(&mut self, commands: Vec<(LogId, Command<'_>)>) {
        let mut model = self.last().clone();
        commands.iter().for_each(|(log, command)| execute(&mut model, *log, command));
        self.push_with(commands, model);
    }

    /// Adds a round for a test that has a model of its own.
    pub(super) fn push_unmodelled(&mut self, commands: Vec<(LogId, Command<'_>)>) {
        self.push_with(commands, Model::new());
    }

    fn push_with(&mut self, commands: Vec<(LogId, Command<'_>)>, model: Model) {
        let id = self.models.len() as u64;
        self.rounds.push(Round { id, after: self.last_round, commands }.encode());
        self.models.push(model);
        self.last_round = id;
    }

    /// Adds a round that follows one which never came into the log.
    pub(super) fn push_orphan(&mut self, commands: Vec<(LogId, Command<'_>)>) {
        self.rounds.push(Round { id: u64::MAX, after: u64::MAX - 1, commands }.encode());
        self.models.push(self.last().clone());
    }
}

pub(super) fn value_at(log: LogId, offset: u64) -> String {
    format!("record {offset} of log {log}, {}", "x".repeat(offset as usize * 37 % 200))
}

/// The command that appends `n_records` to a log whose next offset is `next`.
pub(super) fn append(log: LogId, next: u64, n_records: u64) -> (LogId, Command<'static>) {
    append_by(None, log, next, n_records)
}

pub(super) fn append_by(
    producer: Option<ProducerStamp>,
    log: LogId,
    next: u64,
    n_records: u64,
) -> (LogId, Command<'static>) {
    let values = Vec::from_iter((next..next + n_records).map(|offset| value_at(log, offset)));
    let mut extent = Extent { append_offset: Offset(next), ..Extent::default() };
    let mut frames = Vec::new();
    let records = values.iter().map(|value| NewRecord::new(value.as_bytes()));
    extent.append(
        &mut frames,
        records,
        Origin { producer, ..Origin::default() },
        next + 1,
        u64::MAX,
    );
    (log, Command::Append(frames.into(), None))
}

pub(super) fn create(log: LogId, name: &str) -> (LogId, Command<'static>) {
    (log, Command::Create(LogName::new(name).unwrap(), LogSettings::default()))
}

pub(super) fn set_cursor(log: LogId, offset: u64) -> (LogId, Command<'static>) {
    let cursor = Cursor { name: "c".to_owned(), offset: Offset(offset), ..Cursor::default() };
    (log, Command::Edit(Edit::SetCursor(LogName::default(), cursor)))
}

fn random_command(model: &Model, random: &mut Random) -> (LogId, Command<'static>) {
    let name = ["@default", "a", "b", "c"][random.within(0..=3) as usize];
    let Some((&id, log)) = model.iter().find(|(_, log)| log.name == name) else {
        return create(LogId(random.number()), name);
    };
    let next = log.lowest + log.values.len() as u64;
    let is_named = id != LogId::default();
    match random.within(0..=19) {
        0 | 1 if is_named => (id, Command::Delete),
        2 if is_named => {
            let segment_bytes = Some(random.within(1024..=2048));
            (id, Command::Configure(LogSettings { segment_bytes, ..LogSettings::default() }))
        }
        0..=2 => {
            let state = random.happens(70).then(|| next.to_be_bytes().into());
            (id, Command::Edit(Edit::SetGroup("g".to_owned(), state)))
        }
        3..=5 => (id, Command::Trim(Offset(random.within(log.lowest..=next)))),
        6 | 7 => set_cursor(id, random.within(0..=next)),
        8 if log.cursor.is_some() => {
            (id, Command::Edit(Edit::DeleteCursor(LogName::default(), "c".to_owned())))
        }
        _ => append(id, next, random.within(1..=6)),
    }
}

fn execute(model: &mut Model, id: LogId, command: &Command<'_>) {
    let log = model.entry(id).or_default();
    match command {
        Command::Append(frames, _) => {
            let n_records = frames.windows(8).filter(|bytes| *bytes == b" of log ").count() as u64;
            let next = log.lowest + log.values.len() as u64;
            log.values.extend((next..next + n_records).map(|offset| value_at(id, offset)));
        }
        Command::Trim(lowest) => {
            log.values.drain(..(lowest.0 - log.lowest) as usize);
            log.lowest = lowest.0;
        }
        Command::Create(name, settings) => {
            log.name = name.to_string();
            log.settings = *settings;
        }
        Command::Configure(settings) => log.settings = *settings,
        Command::Delete => drop(model.remove(&id)),
        Command::Edit(Edit::SetCursor(_, cursor)) => log.cursor = Some(cursor.offset.0),
        Command::Edit(Edit::DeleteCursor(..)) => log.cursor = None,
        Command::Edit(Edit::SetGroup(_, state)) => log.group = state.as_deref().map(Vec::from),
        other => unreachable!("the model has no {other:?}"),
    }
}
