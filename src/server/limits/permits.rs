//! Limits how many tasks may fill a large buffer at a time, such as the response to a fetch.
//!
//! No budget counts such a buffer until it is full. A task that waits for a core keeps its buffer meanwhile, so on a
//! busy machine all permits are in use at once. Their number therefore can't simply grow with the cores: a container
//! sees all cores of its host, however little CPU time and memory it gets.

use std::thread::available_parallelism;

/// The most tasks of one kind, however many cores there are.
const MAX_PERMITS: usize = 16;

/// The number of permits for one kind of task. `per_core` is how many such tasks it takes to keep one core busy.
pub(in crate::server) fn n_permits(per_core: usize) -> usize {
    n_permits_on(available_parallelism().map_or(2, usize::from), per_core)
}

fn n_permits_on(n_cores: usize, per_core: usize) -> usize {
    n_cores.saturating_mul(per_core).min(MAX_PERMITS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_machine_reads_no_more_fetches_at_a_time_than_the_manual_says() {
        let manual = include_str!("../../../docs/reliability.md");
        let n_fetches = n_permits_on(96, 2);
        assert!(
            manual.contains(&format!("two for each core, but at most {n_fetches}, of up to 4 MiB"))
        );
        assert_eq!(n_permits_on(2, 2), 4);
    }
}
