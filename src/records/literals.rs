//! Finds literals of which every match of a pattern contains one.
//!
//! A literal matches whatever bytes surround it. So one search of many stored records rules out most of them, also for
//! a pattern with anchors.

use std::cmp::Reverse;

use regex::bytes::Regex;
use regex_syntax::ParserBuilder;
use regex_syntax::hir::literal::{Extractor, Literal, Seq};
use regex_syntax::hir::{Hir, HirKind};

use super::json_escapes;

/// The crate `regex` searches for up to about this many literals with vector instructions.
const MAX_LITERALS: usize = 64;

/// A single byte rules out too few records.
const MIN_LITERAL_BYTES: usize = 2;

/// Longer literals are rarer, up to this length. Beyond it, fewer of them are searched faster.
const RARE_LITERAL_BYTES: usize = 5;

/// The most consecutive parts of a pattern that one literal spans. This keeps the work linear.
const MAX_PARTS: usize = 8;

/// A search for the literals of `pattern`, if it has any. With `sees_escapes` it also finds JSON's optional escapes,
/// which may hide a literal.
pub(super) fn finder(pattern: &str, sees_escapes: bool) -> Option<Regex> {
    let required = required(&ParserBuilder::new().utf8(false).build().parse(pattern).ok()?)?;
    let mut literals = Vec::from_iter(required.literals()?.iter().map(Literal::as_bytes));
    if sees_escapes {
        literals.extend(json_escapes::BEGINNINGS);
    }
    let escape = |bytes: &[u8]| String::from_iter(bytes.iter().map(|it| format!(r"\x{it:02X}")));
    Regex::new(&format!("(?-u){}", Vec::from_iter(literals.into_iter().map(escape)).join("|"))).ok()
}

fn required(hir: &Hir) -> Option<Seq> {
    match hir.kind() {
        HirKind::Capture(group) => required(&group.sub),
        HirKind::Alternation(branches) => {
            let mut all = Seq::empty();
            for branch in branches {
                all.union(&mut required(branch)?);
            }
            Some(all).filter(|all| all.len().is_some_and(|len| len <= MAX_LITERALS))
        }
        HirKind::Concat(parts) => {
            let from = |start| {
                prefixes(&Hir::concat(parts.iter().skip(start).take(MAX_PARTS).cloned().collect()))
            };
            let rarity = |it: &Seq| Reverse(it.min_literal_len().min(Some(RARE_LITERAL_BYTES)));
            (0..parts.len()).filter_map(from).min_by_key(|it| (rarity(it), it.len()))
        }
        _ => prefixes(hir),
    }
}

/// The literals with one of which every match begins.
fn prefixes(hir: &Hir) -> Option<Seq> {
    let prefixes = Extractor::new().limit_total(MAX_LITERALS).extract(hir);
    (prefixes.min_literal_len()? >= MIN_LITERAL_BYTES).then_some(prefixes)
}
