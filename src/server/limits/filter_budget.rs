//! Bounds the memory of the filters of all searches together. A tailing reader keeps its filter for as long as it
//! likes, so filters don't share the budget that appends need.

use super::byte_budget::{ByteBudget, Reservation};
use crate::records::filter::RecordFilter;
use crate::server::ServerConfig;
use crate::service::ServiceError;

/// A filter up to this size needs no reservation.
const FREE_BYTES: usize = 32 << 10;

/// The memory for filters of one interface.
#[derive(Debug)]
pub(crate) struct FilterBudget(ByteBudget);

impl FilterBudget {
    pub(crate) fn new(config: &ServerConfig) -> FilterBudget {
        FilterBudget(ByteBudget::new(config.max_bodies_bytes))
    }

    /// # Errors
    /// `busy` if there is no memory.
    pub(crate) fn reserve(
        &self,
        filter: Option<&RecordFilter>,
    ) -> Result<Reservation, ServiceError> {
        self.0.try_reserve(filter.map_or(0, memory_bytes).saturating_sub(FREE_BYTES))
    }
}

fn memory_bytes(filter: &RecordFilter) -> usize {
    let headers = filter.headers.iter().map(|header| header.name.len() + header.value.len());
    let patterns = filter.grep.iter().chain(&filter.inverted_grep).chain(&filter.key_grep);
    // Parsed JSON takes up to 16 times its text, as in a list of digits.
    let key_factor = if filter.json_key.is_some() { 18 } else { 1 };
    key_factor * filter.key.as_ref().map_or(0, Vec::len)
        + headers.sum::<usize>()
        + patterns.map(|pattern| pattern.compiled_bytes).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_keys_and_large_patterns_count() {
        let budget = FilterBudget(ByteBudget::new(4 << 20));
        let grep = |pattern| RecordFilter::default().grep(pattern).expect("a pattern");
        let long_key = RecordFilter::default().key(vec![0; 1 << 20]);
        let long_header = RecordFilter::default().header("name", vec![0; 1 << 20]);
        let inverted = RecordFilter::default().inverted_grep(r"\w{10}").expect("a pattern");
        for filter in [long_key, long_header, grep(r"\w{10}"), inverted] {
            let held = Vec::from_iter((0..9).map_while(|_| budget.reserve(Some(&filter)).ok()));
            assert!((2..9).contains(&held.len()), "{}", held.len());
            let plain = budget.reserve(Some(&grep("refund [0-9]+"))).expect("it is small");
            assert_eq!(plain.n_bytes(), 0);
        }
    }
}
