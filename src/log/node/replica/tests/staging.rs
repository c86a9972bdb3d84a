//! The bytes of staged logs in a catalog, a checkpoint and a round.

use std::path::Path;
use std::sync::Arc;

use crate::log::catalog::{
    Catalog, Checkpoint, Cursor, Edit, LogEntry, LogSettings, StoredFeature, StoredLog, codec, tail,
};
use crate::log::copies::restore::ChunkHead;
use crate::log::node::replica::{Command, Round};
use crate::log::node::wal::Boundary;
use crate::log::types::{LogId, LogName, Offset};

fn assert_golden(name: &str, bytes: &[u8]) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(name);
    if std::env::var_os("PROGLOG_BLESS").is_some() && !path.exists() {
        std::fs::write(&path, bytes).unwrap();
    }
    assert_eq!(bytes, std::fs::read(path).unwrap(), "{name}");
}

#[test]
fn staged_logs_are_written_and_read_as_ever() {
    let name = LogName::new("t").unwrap();
    let log = |id| Box::new(LogEntry::new(name.clone(), LogId(id), LogSettings::default()));
    let mut catalog = Catalog::default();
    catalog.put(Edit::Stage(log(1)));
    let mut checkpoint = Checkpoint {
        catalog: Arc::new(catalog.clone()),
        ..Checkpoint::of_boundary(Boundary::default())
    };
    checkpoint.logs.insert(LogId(1), StoredLog::empty_at(Offset(0)));
    assert_golden("checkpoint-with-staged-log", &checkpoint.encode().unwrap());
    assert_eq!(Checkpoint::decode(&checkpoint.encode().unwrap()), Some(checkpoint));

    let published = log(2).with_cursors([Cursor {
        name: "c".to_owned(),
        offset: Offset(3),
        ..Cursor::default()
    }]);
    let edits =
        [Edit::Delete(name.clone()), Edit::Stage(log(2)), Edit::Publish(Box::new(published))];
    let file = [codec::encode(&catalog).unwrap(), tail::encode(&edits).unwrap()].concat();
    let mut round = Round::default();
    for edit in edits {
        round.push_edit(&catalog, edit.clone()).unwrap();
        catalog.put(edit);
    }
    assert_golden("catalog-with-staged-log", &file);
    assert_eq!(tail::replay(&file).unwrap().catalog, catalog);

    let head = ChunkHead {
        start: Offset(1),
        end: Offset(5),
        n_lost: 2,
        count: Some(0),
        is_compressed: true,
    };
    round.commands.insert(2, (LogId(2), Command::AppendPack(head, Vec::new().into())));
    let bytes = round.encode();
    assert_golden("round-with-staged-log", &bytes);
    assert_eq!(Round::decode(&bytes).unwrap(), round);
}

#[test]
fn replacements_are_written_and_read_as_ever() {
    let name = LogName::new("t").unwrap();
    let log = |id| LogEntry::new(name.clone(), LogId(id), LogSettings::default());
    let stage = |id| {
        let mut staged = log(id);
        staged.is_replacement = true;
        Edit::Stage(Box::new(staged))
    };
    let mut catalog = Catalog::default();
    catalog.put(Edit::Create(name.clone(), LogId(1), LogSettings::default()));
    catalog.put(stage(2));
    let mut checkpoint = Checkpoint {
        catalog: Arc::new(catalog.clone()),
        ..Checkpoint::of_boundary(Boundary::default())
    };
    checkpoint.logs.extend([1, 2].map(|id| (LogId(id), StoredLog::empty_at(Offset(0)))));
    assert_golden("checkpoint-with-replacement", &checkpoint.encode().unwrap());
    assert_eq!(Checkpoint::decode(&checkpoint.encode().unwrap()), Some(checkpoint));

    let edits = [Edit::Unstage(name.clone(), LogId(2)), stage(3), Edit::Replace(vec![log(3)])];
    let file = [codec::encode(&catalog).unwrap(), tail::encode(&edits).unwrap()].concat();
    let mut round = Round::default();
    for edit in edits {
        round.push_edit(&catalog, edit.clone()).unwrap();
        catalog.put(edit);
    }
    assert_golden("catalog-with-replacement", &file);
    assert_eq!(tail::replay(&file).unwrap().catalog, catalog);
    assert_eq!(catalog.get(&name).unwrap().id, LogId(3));

    let bytes = round.encode();
    assert_golden("round-with-replacement", &bytes);
    assert_eq!(Round::decode(&bytes).unwrap(), round);
}

#[test]
fn the_end_of_a_swap_is_written_and_read_as_ever() {
    let name = LogName::new("t").unwrap();
    let mut log = LogEntry::new(name.clone(), LogId(1), LogSettings::default());
    log.swap_end = Offset(7);
    let mut catalog = Catalog::default();
    catalog.put(Edit::Replace(vec![log]));
    let mut checkpoint = Checkpoint {
        catalog: Arc::new(catalog.clone()),
        ..Checkpoint::of_boundary(Boundary::default())
    };
    checkpoint.logs.insert(LogId(1), StoredLog::empty_at(Offset(7)));
    assert_golden("checkpoint-with-swap-end", &checkpoint.encode().unwrap());
    assert_eq!(Checkpoint::decode(&checkpoint.encode().unwrap()), Some(checkpoint));
    assert!(!catalog.for_backup().uses(StoredFeature::SwapEnds));

    let edit = Edit::ForgetSwap(name.clone());
    let mut round = Round::default();
    round.push_edit(&catalog, edit.clone()).unwrap();
    assert_golden("round-with-swap-end", &round.encode());
    assert_eq!(Round::decode(&round.encode()).unwrap(), round);

    let file = [codec::encode(&catalog).unwrap(), tail::encode(&[edit]).unwrap()].concat();
    assert_golden("catalog-with-swap-end", &file);
    let replayed = tail::replay(&file).unwrap().catalog;
    assert_eq!(replayed.get(&name).unwrap().swap_end, Offset(0));
    assert!(replayed.uses(StoredFeature::SwapEnds), "a WAL may still have the end");
}
