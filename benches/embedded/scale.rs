//! `PROGLOG_BENCH_SCALE` is a factor for the sizes and durations of a benchmark, as in `benches/support/scale.py`.

pub(crate) fn scaled(number: usize) -> usize {
    let text = std::env::var("PROGLOG_BENCH_SCALE");
    let scale =
        text.map_or(1.0, |text| text.parse::<f64>().expect("PROGLOG_BENCH_SCALE is a number"));
    ((number as f64 * scale).round() as usize).max(1)
}
