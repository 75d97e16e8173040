//! Seeded random numbers and hashes. Equal seeds give equal numbers on every machine.

use std::time::Duration;

/// The random number generator SplitMix64 (Steele, Lea and Flood 2014), with 64 bits of state.
///
/// Do not use it for secrets, because its output reveals the following numbers.
#[derive(Clone, Debug)]
pub struct Random(u64);

impl Random {
    /// Creates a generator.
    pub fn new(seed: u64) -> Self {
        Self(mix(seed ^ 0x6a09_e667_f3bc_c908))
    }

    /// Returns a random number.
    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        mix(self.0)
    }

    /// Returns a number below `bound`, which must not be zero. For bounds of a few thousand, the bias is below 2^-50.
    pub fn below(&mut self, bound: usize) -> usize {
        debug_assert!(bound > 0, "the bound is not zero");
        ((u128::from(self.next_u64()) * bound as u128) >> 64) as usize
    }

    /// Returns a number between zero and one.
    pub fn unit(&mut self) -> f64 {
        (self.next_u64() >> 11) as f64 / (1u64 << 53) as f64
    }

    /// Returns true with this probability.
    pub fn chance(&mut self, probability: f64) -> bool {
        self.unit() < probability
    }

    /// Returns a random duration up to `longest`.
    pub fn up_to(&mut self, longest: Duration) -> Duration {
        longest.mul_f64(self.unit())
    }

    /// Returns `around` plus or minus up to a quarter, so that nodes that started together drift apart.
    pub fn jittered(&mut self, around: Duration) -> Duration {
        around.mul_f64(0.75 + self.unit() / 2.0)
    }
}

/// Mixes the bits of a number (the finalizer of SplitMix64). Each bit of the input affects each bit of the output.
pub const fn mix(value: u64) -> u64 {
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

/// Hashes bytes with FNV-1a and [`mix`]. The result is the same on every machine and in every release.
pub fn hash(bytes: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
    mix(bytes.iter().fold(0xcbf2_9ce4_8422_2325, step))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_seeds_give_equal_numbers() {
        let mut one = Random::new(7);
        let mut same = Random::new(7);
        let mut other = Random::new(8);
        let numbers = |random: &mut Random| [(); 8].map(|()| random.next_u64());
        assert_eq!(numbers(&mut one), numbers(&mut same));
        assert_ne!(numbers(&mut one), numbers(&mut other));
    }

    #[test]
    fn numbers_below_a_bound_are_evenly_distributed() {
        let mut random = Random::new(1);
        let mut seen = [0u32; 10];
        for _ in 0..10_000 {
            seen[random.below(10)] += 1;
        }
        assert!(seen.iter().all(|&count| (800..1200).contains(&count)), "{seen:?}");
    }
}
