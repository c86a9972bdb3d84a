//! Draws the screen: rows from the top down, as many as fit.

use std::collections::VecDeque;

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::{Line, Span};
use ratatui::widgets::{LineGauge, Sparkline};

use super::latency::Quantiles;
use super::rates::{Flow, Rates, TopicRate};
use super::sample::{Disk, Sample, ServerMetrics};
use super::source::WatchTarget;
use super::units;
use super::view::View;
use crate::cli::reporting::output::{binary_bytes, counted};
use crate::cli::reporting::suggestions::Scope;
use crate::text::time::display_time;

/// The width of the names at the left.
const NAME_WIDTH: u16 = 12;

const MAX_HISTORY_ROWS: u16 = 6;

const GAUGE_WIDTH: u16 = 20;

/// Styles, with or without colors.
#[derive(Clone, Copy, Debug)]
pub(super) struct Palette {
    pub(super) has_colors: bool,
}

impl Palette {
    fn colored(self, color: Color) -> Style {
        if self.has_colors { Style::new().fg(color) } else { Style::new() }
    }

    fn name(self) -> Style {
        self.colored(Color::Cyan)
    }

    fn good(self) -> Style {
        self.colored(Color::Green).add_modifier(Modifier::BOLD)
    }

    fn bad(self) -> Style {
        self.colored(Color::Red).add_modifier(Modifier::BOLD | Modifier::REVERSED)
    }
}

/// Draws the whole screen.
pub(super) fn draw(frame: &mut Frame<'_>, view: &View, palette: Palette) {
    let mut screen = Screen { rest: frame.area(), frame, palette };
    screen.head(view);
    screen.health(view);
    let Some(sample) = &view.sample else { return };
    // These are missing while the last sample failed, so old rates aren't shown as current ones.
    let rates = view.rates.as_ref();
    screen.blank();
    screen.log(sample, &view.scope);
    screen.disk(sample.disk.as_ref());
    if let Some(server) = &sample.server {
        screen.connections(server);
        screen.latencies(rates);
    }
    screen.flows(view, rates, sample.server.is_some());
}

/// The frame that is drawn on, and the area that is still free.
struct Screen<'a, 'b> {
    frame: &'a mut Frame<'b>,
    rest: Rect,
    palette: Palette,
}

impl Screen<'_, '_> {
    /// Takes the next rows, if they fit.
    fn take(&mut self, height: u16) -> Option<Rect> {
        if height == 0 || self.rest.height < height {
            return None;
        }
        let taken = Rect { height, ..self.rest };
        self.rest.y += height;
        self.rest.height -= height;
        Some(taken)
    }

    fn line(&mut self, line: Line<'_>) {
        if let Some(area) = self.take(1) {
            self.frame.render_widget(line, area);
        }
    }

    fn blank(&mut self) {
        self.line(Line::default());
    }

    fn row(&mut self, name: &str, value: String) {
        let name = Span::styled(padded(name), self.palette.name());
        self.line(Line::from(vec![name, Span::raw(value)]));
    }

    fn head(&mut self, view: &View) {
        let title = Span::styled("proglog top", Style::new().add_modifier(Modifier::BOLD));
        let time = display_time(view.at_us);
        let time = time.split('T').nth(1).and_then(|time| time.split('.').next()).unwrap_or("");
        let target = Span::raw(match &view.scope {
            Scope::Unnamed => format!("  {}", view.target),
            Scope::Log(log) => format!("  {}, log {log}", view.target),
            Scope::Topic(topic) => format!("  {}, topic {topic}", view.target),
        });
        let how = Span::raw(format!("  every {:?}, {time} UTC, q ends", view.interval));
        self.line(Line::from(vec![title, target, how]));
    }

    fn health(&mut self, view: &View) {
        let (word, detail, is_good) = match (&view.trouble, &view.sample) {
            (None, Some(Sample { health, .. })) => {
                (spoken(health.word), health.detail.as_ref(), health.is_good)
            }
            (trouble, _) => ("UNKNOWN", trouble.as_ref().map(|it| &it.message), false),
        };
        let style = if is_good { self.palette.good() } else { self.palette.bad() };
        let detail = detail.map_or_else(String::new, |detail| format!("  {detail}"));
        self.line(Line::from(vec![Span::styled(word.to_owned(), style), Span::raw(detail)]));
    }

    fn log(&mut self, sample: &Sample, scope: &Scope) {
        if let Some((lowest, next)) = sample.offsets {
            let committed = sample.committed.map(|offset| format!(", committed {offset}"));
            let committed = committed.unwrap_or_default();
            self.row("offsets", format!("lowest {lowest}, next {next}{committed}"));
        }
        let name = match scope {
            Scope::Unnamed => "default log",
            Scope::Log(_) => "log",
            Scope::Topic(_) => "topic",
        };
        let segments = counted(sample.n_segments, "segment");
        self.row(name, format!("{segments}, {}", binary_bytes(sample.bytes)));
    }

    fn disk(&mut self, disk: Option<&Disk>) {
        let Some(disk) = disk else { return };
        let high = disk.high_ratio;
        let mark = high.map(|high| format!("; appends stop at {}", units::percent(high)));
        let is_over = high.is_some_and(|high| disk.used_ratio >= high);
        let text = format!(
            " {} used, {} free{}",
            units::percent(disk.used_ratio),
            binary_bytes(disk.free_bytes),
            mark.unwrap_or_default()
        );
        let Some(area) = self.take(1) else { return };
        let style = if is_over { self.palette.bad() } else { Style::new() };
        let name = Span::styled(padded("disk"), self.palette.name());
        let [name_area, rest] = split(area, NAME_WIDTH);
        let [gauge_area, text_area] = split(rest, GAUGE_WIDTH);
        let gauge = LineGauge::default()
            .label("")
            .ratio(disk.used_ratio.clamp(0.0, 1.0))
            .filled_symbol("█")
            .unfilled_symbol("░")
            .filled_style(style);
        self.frame.render_widget(Line::from(name), name_area);
        self.frame.render_widget(gauge, gauge_area);
        self.frame.render_widget(Line::from(text), text_area);
    }

    fn connections(&mut self, server: &ServerMetrics) {
        let http = server.http_connections;
        let grpc = server.grpc_connections;
        self.row("connections", format!("HTTP {http}, gRPC {grpc}"));
        if let Some(size) = server.registry {
            self.row("registry", format!("subjects {}, versions {}", size.subjects, size.versions));
        }
    }

    fn latencies(&mut self, rates: Option<&Rates>) {
        self.blank();
        let latency = |of: fn(&Rates) -> Option<Quantiles>| rates.and_then(of);
        self.row("latency", format!("{:>10}  {:>10}", "p50", "p99"));
        self.quantiles("  append", latency(|rates| rates.append_latency));
        self.quantiles("  fsync", latency(|rates| rates.fsync_latency));
        self.quantiles("  read", latency(|rates| rates.read_latency));
    }

    fn quantiles(&mut self, name: &str, quantiles: Option<Quantiles>) {
        let p50 = units::seconds(quantiles.map(|quantiles| quantiles.p50_s));
        let p99 = units::seconds(quantiles.map(|quantiles| quantiles.p99_s));
        self.row(name, format!("{p50:>10}  {p99:>10}"));
    }

    /// Draws the rates and their histories in the remaining space.
    fn flows(&mut self, view: &View, rates: Option<&Rates>, has_reads: bool) {
        self.blank();
        let n_flows = if has_reads { 2 } else { 1 };
        // The busiest topics get the same share of the rows as a rate with its history, however many there are.
        let n_parts = n_flows + u16::from(view.scope == Scope::Unnamed);
        let n_rows = (self.rest.height / n_parts).saturating_sub(1).min(MAX_HISTORY_ROWS);
        self.flow("appends", rates.map(|rates| rates.appends));
        self.history(&view.appends, n_rows);
        if has_reads {
            self.flow("reads", rates.and_then(|rates| rates.reads));
            self.history(&view.reads, n_rows);
        } else if matches!(view.target, WatchTarget::Grpc(_)) {
            self.row("", "use --http to see reads, latencies and the disk".to_owned());
        }
        self.topics(rates.and_then(|rates| rates.topics.as_deref()).unwrap_or_default());
    }

    fn topics(&mut self, topics: &[TopicRate]) {
        for (place, TopicRate { topic, append_records_per_s }) in topics.iter().enumerate() {
            let rate = units::rate(Some(*append_records_per_s));
            let name = if place == 0 { "busiest" } else { "" };
            self.row(name, format!("{rate:>10} records/s  {topic}"));
        }
    }

    fn flow(&mut self, name: &str, flow: Option<Flow>) {
        let records = units::rate(flow.map(|flow| flow.records_per_s));
        let bytes = flow.and_then(|flow| flow.bytes_per_s);
        let bytes =
            bytes.map_or_else(String::new, |bytes| format!(", {}/s", units::bytes(Some(bytes))));
        self.row(name, format!("{records} records/s{bytes}"));
    }

    fn history(&mut self, history: &VecDeque<u64>, n_rows: u16) {
        let Some(area) = self.take(n_rows) else { return };
        let n_shown = history.len().min(usize::from(area.width));
        let shown = history.iter().skip(history.len() - n_shown).copied();
        let sparkline = Sparkline::default().data(shown).style(self.palette.colored(Color::Blue));
        self.frame.render_widget(sparkline, area);
    }
}

fn padded(name: &str) -> String {
    format!("{name:width$}", width = usize::from(NAME_WIDTH))
}

/// Splits an area after `width` columns.
fn split(area: Rect, width: u16) -> [Rect; 2] {
    let width = width.min(area.width);
    let rest = Rect { x: area.x + width, width: area.width - width, ..area };
    [Rect { width, ..area }, rest]
}

/// The name of a state on the screen.
fn spoken(word: &'static str) -> &'static str {
    match word {
        "read_only" => "READ-ONLY",
        "damaged" => "DAMAGED",
        "needs_recovery" => "needs recovery",
        word => word,
    }
}

#[cfg(test)]
mod tests;
