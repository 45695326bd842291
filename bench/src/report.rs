//! Collects the figures of all rounds and prints them as rows.

use std::io::{self, Write};

use serde::Serialize;

/// The description of one row.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Figure {
    pub(crate) name: &'static str,
    /// The unit of the figure and of its baseline. A higher value is better, unless it is a time.
    pub(crate) unit: &'static str,
    /// The work that the baseline does.
    pub(crate) floor: &'static str,
    /// The target for the figure.
    pub(crate) target: Option<Target>,
}

/// The target for a figure.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Target {
    /// At least this value, in the figure's unit.
    AtLeast(f64),
    /// At most this value, in the figure's unit.
    AtMost(f64),
    /// At least this multiple of the baseline.
    RatioAtLeast(f64),
}

impl Target {
    fn met(self, value: f64, ratio: f64) -> bool {
        match self {
            Self::AtLeast(least) => value >= least,
            Self::AtMost(most) => value <= most,
            Self::RatioAtLeast(least) => ratio >= least,
        }
    }
}

/// Figures and baselines of every round.
#[derive(Debug, Default)]
pub(crate) struct Report {
    rows: Vec<(Figure, Vec<Sample>)>,
}

#[derive(Debug, Clone, Copy)]
struct Sample {
    value: f64,
    floor: f64,
}

/// The median of all rounds, and the lowest and highest value.
#[derive(Debug, Serialize)]
struct Spread {
    median: f64,
    min: f64,
    max: f64,
}

#[derive(Debug, Serialize)]
struct Row {
    name: &'static str,
    unit: &'static str,
    rounds: usize,
    value: Spread,
    floor_name: &'static str,
    floor: Spread,
    /// The figure divided by the baseline of the same round.
    ratio: Spread,
    target: Option<Target>,
    met: Option<bool>,
}

impl Report {
    /// Adds the result of one round.
    pub(crate) fn add(&mut self, figure: Figure, value: f64, floor: f64) {
        let sample = Sample { value, floor };
        match self.rows.iter_mut().find(|(known, _)| *known == figure) {
            Some((_, samples)) => samples.push(sample),
            None => self.rows.push((figure, vec![sample])),
        }
    }

    /// Prints one JSON object per line, in the order in which the figures were added.
    pub(crate) fn print(&self, output: &mut impl Write) -> io::Result<()> {
        for (figure, samples) in &self.rows {
            let spread = |of: fn(&Sample) -> f64| Spread::of(samples.iter().map(of).collect());
            let value = spread(|s| s.value);
            let ratio = spread(|s| s.value / s.floor);
            let met = figure.target.map(|target| target.met(value.median, ratio.median));
            let row = Row {
                name: figure.name,
                unit: figure.unit,
                rounds: samples.len(),
                floor_name: figure.floor,
                floor: spread(|sample| sample.floor),
                target: figure.target,
                value,
                ratio,
                met,
            };
            writeln!(output, "{}", serde_json::to_string(&row)?)?;
        }
        Ok(())
    }
}

impl Spread {
    fn of(mut values: Vec<f64>) -> Self {
        values.sort_by(f64::total_cmp);
        let at = |index: usize| values.get(index).copied().unwrap_or_default();
        let middle = values.len() / 2;
        let below = if values.len().is_multiple_of(2) { middle.saturating_sub(1) } else { middle };
        let median = f64::midpoint(at(below), at(middle));
        Self { median, min: at(0), max: at(values.len().saturating_sub(1)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIGURE: Figure = Figure {
        name: "n",
        unit: "records/s",
        floor: "f",
        target: Some(Target::RatioAtLeast(0.5)),
    };

    #[test]
    fn the_median_is_the_middle_of_all_rounds() {
        assert_eq!(Spread::of(vec![5.0, 1.0, 2.0]).median, 2.0);
        let even = Spread::of(vec![4.0, 1.0, 2.0, 9.0]);
        assert_eq!((even.median, even.min, even.max), (3.0, 1.0, 9.0));
    }

    #[test]
    fn a_ratio_is_that_of_each_round() {
        let mut report = Report::default();
        // In a slow round, the baseline is slow, too.
        for (value, floor) in [(6.0, 10.0), (60.0, 100.0), (3.0, 6.0)] {
            report.add(FIGURE, value, floor);
        }
        let mut output = Vec::new();
        report.print(&mut output).unwrap();
        let row: serde_json::Value = serde_json::from_slice(&output).unwrap();
        assert_eq!(row["ratio"]["median"].as_f64(), Some(0.6));
        assert_eq!(row["ratio"]["min"].as_f64(), Some(0.5));
        assert_eq!(row["rounds"].as_u64(), Some(3));
        assert_eq!(row["target"]["ratio_at_least"].as_f64(), Some(0.5));
        assert_eq!(row["met"].as_bool(), Some(true));
    }

    #[test]
    fn targets_look_at_what_they_name() {
        assert!(!Target::AtLeast(2.0).met(1.0, 9.0));
        assert!(Target::AtMost(2.0).met(1.0, 9.0));
        assert!(!Target::RatioAtLeast(0.9).met(9.0, 0.8));
    }
}
