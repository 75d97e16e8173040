//! Results of scenarios.

/// The results of a scenario.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Individual results.
    pub measures: Vec<Measure>,
    /// Distributions for plots.
    pub curves: Vec<Curve>,
}

/// A result.
#[derive(Clone, Debug)]
pub struct Measure {
    /// The name of the measured quantity.
    pub name: String,
    /// The value.
    pub value: f64,
    /// The unit.
    pub unit: &'static str,
    /// The maximum acceptable value, if there is one.
    pub bar: Option<f64>,
}

/// The cumulative distribution of a duration.
#[derive(Clone, Debug)]
pub struct Curve {
    /// The name of the measured quantity.
    pub name: &'static str,
    /// The event at which the duration starts.
    pub since: &'static str,
    /// The plural name of the samples, such as "nodes".
    pub of: &'static str,
    /// The points of the distribution: seconds, and the fraction of samples up to that time.
    pub points: Vec<(f64, f64)>,
}

impl Report {
    /// Adds a result.
    pub fn measure(&mut self, name: impl Into<String>, value: f64, unit: &'static str, bar: Option<f64>) {
        self.measures.push(Measure { name: name.into(), value, unit, bar });
    }

    /// Adds the distribution of `samples`, which are durations in seconds. The other parameters are fields of
    /// [`Curve`].
    pub fn curve(
        &mut self,
        name: &'static str,
        since: &'static str,
        of: &'static str,
        samples: &super::super::Quantiles,
    ) {
        let sorted = samples.sorted();
        let share = |rank: usize| rank as f64 / sorted.len() as f64;
        // A few hundred points give the same plot as all samples.
        let step = sorted.len().div_ceil(400).max(1);
        let some = sorted.iter().enumerate().step_by(step).map(|(before, value)| (*value, share(before)));
        let points = some.chain(sorted.last().map(|last| (*last, 1.0))).collect();
        self.curves.push(Curve { name, since, of, points });
    }
}
