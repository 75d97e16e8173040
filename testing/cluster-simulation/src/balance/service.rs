//! Distributions of service times.

use rpcnet_membership::random::Random;

/// A distribution of service times, in seconds on a worker with speed 1.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Service {
    /// An exponential distribution with this mean.
    Exponential(f64),
    /// A bounded Pareto distribution: most calls are short, and a few long ones take half of the total time. The values
    /// are the mean, the exponent, and the ratio of the longest to the shortest call.
    Pareto(f64, f64, f64),
    /// A lognormal distribution with this mean. The second value is the standard deviation of the logarithm.
    Lognormal(f64, f64),
}

impl Service {
    /// Returns the mean.
    pub fn mean(self) -> f64 {
        match self {
            Self::Exponential(mean) | Self::Pareto(mean, ..) | Self::Lognormal(mean, _) => mean,
        }
    }

    pub(crate) fn draw(self, random: &mut Random) -> f64 {
        // Never zero, so that the logarithm is finite.
        let unit = 1.0 - random.unit();
        match self {
            Self::Exponential(mean) => -mean * unit.ln(),
            Self::Pareto(mean, exponent, range) => {
                let tail = range.powf(-exponent);
                let smallest = mean / mean_of_pareto(exponent, range, tail);
                smallest * (tail + unit * (1.0 - tail)).powf(-1.0 / exponent)
            }
            Self::Lognormal(mean, deviation) => {
                // The Box–Muller transform (1958).
                let angle = std::f64::consts::TAU * random.unit();
                let normal = (-2.0 * unit.ln()).sqrt() * angle.cos();
                mean * (deviation * normal - deviation * deviation / 2.0).exp()
            }
        }
    }
}

/// Returns the mean of a bounded Pareto distribution whose minimum is 1.
fn mean_of_pareto(exponent: f64, range: f64, tail: f64) -> f64 {
    exponent / (exponent - 1.0) * (1.0 - range.powf(1.0 - exponent)) / (1.0 - tail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_have_the_expected_mean() {
        for service in [Service::Exponential(2.0), Service::Pareto(2.0, 1.5, 100.0), Service::Lognormal(2.0, 1.0)] {
            let mut random = Random::new(3);
            let mean = (0..200_000).map(|_| service.draw(&mut random)).sum::<f64>() / 200_000.0;
            assert!((1.95..2.05).contains(&mean), "{service:?}: {mean}");
        }
    }
}
