//! Seeded random number generation.
//!
//! Recorded seeds, such as those that find the simulation's injected bugs, depend on the exact sequences. That includes
//! how each method reduces a number to its range, and how many numbers it draws.

/// A small generator whose seed reproduces its sequence.
#[derive(Clone, Debug)]
pub struct Rng {
    state: u64,
    algorithm: Algorithm,
}

#[derive(Clone, Copy, Debug)]
enum Algorithm {
    /// Steele, Lea, Flood: "Fast Splittable Pseudorandom Number Generators".
    SplitMix64,
    /// A linear congruential generator with the constants of Knuth's MMIX.
    Congruential,
}

impl Rng {
    /// Creates a generator.
    pub fn from_seed(seed: u64) -> Self {
        Rng { state: seed, algorithm: Algorithm::SplitMix64 }
    }

    /// Creates the generator for one of several independent streams of a seed.
    pub fn new(seed: u64, stream: u64) -> Self {
        let mut rng = Rng::from_seed(seed ^ stream.wrapping_mul(0xd605_1f5a_2c3b_9e01));
        rng.bits();
        rng
    }

    /// Creates a weaker generator, for the tests whose saved cases and fixed seeds were chosen with its sequence. New
    /// tests use [`Self::from_seed`].
    pub fn congruential(seed: u64) -> Self {
        Rng { state: seed, algorithm: Algorithm::Congruential }
    }

    /// Returns the next 64 random bits, or 31 from a [congruential](Self::congruential) generator.
    pub fn bits(&mut self) -> u64 {
        match self.algorithm {
            Algorithm::SplitMix64 => {
                self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
                let mut out = self.state;
                out = (out ^ (out >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
                out = (out ^ (out >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
                out ^ (out >> 31)
            }
            Algorithm::Congruential => {
                self.state = self.state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                // The low bits have short periods.
                self.state >> 33
            }
        }
    }

    /// Returns a number below `bound`, or 0 if `bound` is 0.
    pub fn below(&mut self, bound: usize) -> usize {
        (self.bits() % bound.max(1) as u64) as usize
    }

    /// Returns `true` with a probability of `rate` in 100.
    pub fn percent(&mut self, rate: usize) -> bool {
        self.below(100) < rate
    }

    /// Returns `true` with a probability of `rate` in 1,000.
    pub fn per_mille(&mut self, rate: u64) -> bool {
        self.bits() % 1000 < rate
    }

    /// Picks one of `choices`, which must not be empty.
    pub fn pick<'a, T>(&mut self, choices: &'a [T]) -> &'a T {
        &choices[self.below(choices.len())]
    }

    /// Picks one of `choices`, which must not be empty, and copies it.
    pub fn choose<T: Copy>(&mut self, choices: &[T]) -> T {
        *self.pick(choices)
    }

    /// Picks one of `choices` and returns it as an owned string.
    pub fn pick_string(&mut self, choices: &[&str]) -> String {
        self.choose(choices).to_owned()
    }

    /// Picks one of `choices` with a probability proportional to its weight.
    pub fn weighted<T: Copy>(&mut self, choices: &[(usize, T)]) -> T {
        let mut remaining = self.below(choices.iter().map(|(weight, _)| weight).sum());
        for (weight, choice) in choices {
            if remaining < *weight {
                return *choice;
            }
            remaining -= weight;
        }
        choices[0].1
    }

    /// Fills `out` with random bytes.
    pub fn fill(&mut self, out: &mut [u8]) {
        for chunk in out.chunks_mut(8) {
            let bytes = self.bits().to_le_bytes();
            chunk.copy_from_slice(&bytes[..chunk.len()]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequences_do_not_change() {
        assert_eq!(Rng::from_seed(0).bits(), 0xe220_a839_7b1d_cdaf);
        assert_eq!(Rng::new(1, 2).below(1_000_000), 614_340);
        assert_eq!(Rng::congruential(1).below(1_000_000), 834_774);
    }
}
