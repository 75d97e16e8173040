//! Results of a scenario over all seeds.

/// The acceptable range of a result.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Bar {
    /// An upper limit.
    AtMost(f64),
    /// A lower limit.
    AtLeast(f64),
}

/// A measured quantity, with one value for each seed.
#[derive(Clone, Debug)]
pub struct Figure {
    /// The name of the measured quantity.
    pub name: String,
    /// The unit.
    pub unit: &'static str,
    /// The values, one for each seed.
    pub values: Vec<f64>,
    /// The acceptable range of the median.
    pub bar: Option<Bar>,
}

impl Figure {
    /// Returns the median.
    pub fn median(&self) -> f64 {
        let sorted = self.sorted();
        sorted.get(sorted.len() / 2).copied().unwrap_or(f64::NAN)
    }

    /// Returns the least and the greatest value.
    pub fn spread(&self) -> (f64, f64) {
        let sorted = self.sorted();
        let nan = f64::NAN;
        (sorted.first().copied().unwrap_or(nan), sorted.last().copied().unwrap_or(nan))
    }

    /// Returns whether the median is in the acceptable range, or `None` if no range is defined.
    pub fn holds(&self) -> Option<bool> {
        self.bar.map(|bar| match bar {
            Bar::AtMost(most) => self.median() <= most,
            Bar::AtLeast(least) => self.median() >= least,
        })
    }

    fn sorted(&self) -> Vec<f64> {
        let mut sorted = self.values.clone();
        sorted.sort_unstable_by(f64::total_cmp);
        sorted
    }
}

/// Collects the results of all seeds, grouped by name.
#[derive(Debug, Default)]
pub(crate) struct Figures(Vec<Figure>);

impl Figures {
    pub(crate) fn add(&mut self, name: impl Into<String>, unit: &'static str, value: f64, bar: Option<Bar>) {
        let name = name.into();
        match self.0.iter_mut().find(|figure| figure.name == name) {
            Some(figure) => figure.values.push(value),
            None => self.0.push(Figure { name, unit, values: vec![value], bar }),
        }
    }

    pub(crate) fn finish(self) -> Vec<Figure> {
        self.0
    }
}
