//! The objects of a bucket: whatever decodes survives being written again, and nothing makes a reader panic.
//!
//! The library compiles this file as a module of its log, since the codecs are private to that.

use std::sync::Arc;

use crate::log::catalog::ObjectId;
use crate::log::copies::bucket::{Increment, Manifest, ObjectKey, PackReader, Root};
use crate::log::fuzzing::catalog::as_item;
use crate::log::types::Offset;

/// The id of the golden manifest and increment.
const ID: ObjectId = ObjectId { cycle: 7, random: 0xabc };

/// Takes `bytes` as a name, as each kind of object, and as messages in items with valid checksums. Each of those ends
/// at the bytes FF FF FF.
///
/// # Panics
/// A property doesn't hold.
pub fn bucket(bytes: &[u8]) {
    if let Some((name, key)) =
        str::from_utf8(bytes).ok().and_then(|name| Some((name, ObjectKey::parse(name)?)))
    {
        assert_eq!(key.to_string(), name);
    }
    check(bytes);
    let mut items = Vec::new();
    let mut start = 0;
    for end in memchr::memmem::find_iter(bytes, b"\xff\xff\xff").chain([bytes.len()]) {
        items.extend(as_item(&bytes[start..end]));
        start = end + 3;
    }
    check(&items);
}

fn check(bytes: &[u8]) {
    if let Ok(root) = Root::decode("", bytes) {
        assert_eq!(Root::decode("", &root.encode().expect("it was read")).ok(), Some(root));
    }
    if let Ok(manifest) = Manifest::decode("", ID, bytes) {
        assert!(
            Manifest::decode("", ID, &bytes[..bytes.len() - 4]).is_err(),
            "a truncated manifest is accepted"
        );
        for copy in
            manifest.logs.values().map(|log| &log.copy).filter(|copy| copy.start < copy.packed_to())
        {
            assert!(copy.pack_of(copy.start).is_some() && copy.pack_of(copy.packed_to()).is_none());
        }
        let written = manifest.encode().expect("it was read");
        assert_eq!(
            Manifest::decode("", ID, &written).ok().map(|read| read.logs),
            Some(manifest.logs)
        );
    }
    let contents = Increment::contents("", ID, bytes);
    if let Ok(increment) = Increment::decode("", ID, bytes) {
        let entries = contents.ok().flatten().expect("it was read").into_iter();
        let located = entries.map(|it| {
            (it.log, it.info, bytes[it.bytes.start as usize..it.bytes.end as usize].to_vec())
        });
        assert_eq!(Vec::from_iter(located), increment.packs);
        assert_eq!(
            Increment::decode("", ID, &increment.encode(ID).expect("it was read")).ok().as_ref(),
            Some(&increment)
        );
        for (_, info, pack) in increment.packs {
            let Ok(pack) = PackReader::open("pack".into(), &info, Arc::new(pack)) else { continue };
            let _ = pack.for_each(Offset(0)..Offset(u64::MAX), |frames| {
                assert!(frames.end() <= info.end, "a record lies beyond its pack");
                Ok(())
            });
        }
    }
}
