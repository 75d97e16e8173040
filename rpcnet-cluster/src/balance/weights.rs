//! Weighted choice by binary search.

/// Chooses indices in proportion to their weights. Stores the weights as running sums, for binary search.
#[derive(Debug, Default)]
pub(crate) struct Weights {
    sums: Box<[u64]>,
    /// The largest weight, or `None` if all are equal.
    largest_of_unequal: Option<u32>,
}

impl Weights {
    pub(crate) fn new(weights: &[u32]) -> Self {
        let running = |sum: &mut u64, weight: u32| {
            *sum += u64::from(weight);
            Some(*sum)
        };
        let largest = weights.iter().copied().max();
        let largest_of_unequal = largest.filter(|largest| weights.iter().any(|weight| weight != largest));
        Self { sums: weights.iter().copied().scan(0, running).collect(), largest_of_unequal }
    }

    /// Returns the largest weight, or `None` if all are equal.
    pub(crate) fn largest_of_unequal(&self) -> Option<f32> {
        self.largest_of_unequal.map(|largest| largest as f32)
    }

    /// Divides the range of `u64` in proportion to the weights, and returns the index whose part contains `point`.
    /// Returns `None` if all weights are zero.
    pub(crate) fn index_at(&self, point: u64) -> Option<usize> {
        let total = *self.sums.last()?;
        let at = ((u128::from(point) * u128::from(total)) >> 64) as u64;
        let owner = self.sums.partition_point(|&sum| sum <= at);
        (owner < self.sums.len()).then_some(owner)
    }
}
