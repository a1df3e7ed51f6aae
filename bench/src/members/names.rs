//! The members' names: a seeded bijection of their indexes, so that a listing is checked with one flag per member.

/// An odd number, and its inverse modulo 2^64.
const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;
const INVERSE: u64 = 0xf1de_83e1_9937_733d;

/// With 16 hex digits, a name has 20 bytes.
const PREFIX: &str = "user";

/// Of each hundred consecutive members, the first has a device and the next two are kicked from one group each.
const STRIDE: u64 = 100;

/// The input of a run.
#[derive(Debug, Clone, Copy)]
pub struct Names {
    seed: u64,
    pub count: u64,
}

/// Checks that a listing has each name once, and no other.
#[derive(Debug)]
pub struct Listing {
    names: Names,
    seen: Vec<bool>,
    has_extra: bool,
}

impl Names {
    pub fn new(seed: u64, count: u64) -> Self {
        Self { seed, count }
    }

    pub fn name(self, index: u64) -> String {
        format!(
            "{PREFIX}{:016x}",
            mix(mix(index, MULTIPLIER) ^ self.seed, MULTIPLIER)
        )
    }

    fn index(self, name: &str) -> Option<u64> {
        let mixed = u64::from_str_radix(name.strip_prefix(PREFIX)?, 16).ok()?;
        let index = mix(mix(mixed, INVERSE) ^ self.seed, INVERSE);
        (self.name(index) == name).then_some(index)
    }

    /// Every hundredth member.
    pub fn with_device(self) -> impl Iterator<Item = String> {
        (0..self.count.div_ceil(STRIDE)).map(move |hundred| self.name(hundred * STRIDE))
    }

    /// The two members who are kicked in a round.
    pub fn kicked(self, round: u64) -> [String; 2] {
        [1, 2].map(|offset| self.name(round * STRIDE + offset))
    }

    /// Members from all over the group who are not kicked and have no device, since an active user gets no push.
    pub fn online(self, count: usize) -> Vec<String> {
        let free = (0..self.count).filter(|index| index % STRIDE > 2);
        let step = (free.clone().count() / count).max(1);
        free.step_by(step)
            .take(count)
            .map(|index| self.name(index))
            .collect()
    }
}

/// A xorshift by half the width is its own inverse, so the inverse factor undoes this function.
fn mix(value: u64, factor: u64) -> u64 {
    let product = (value ^ (value >> 32)).wrapping_mul(factor);
    product ^ (product >> 32)
}

impl Listing {
    pub fn new(names: Names) -> Self {
        Self {
            names,
            seen: vec![false; names.count as usize],
            has_extra: false,
        }
    }

    pub fn add(&mut self, name: &str) {
        let index = self
            .names
            .index(name)
            .and_then(|index| usize::try_from(index).ok());
        match index.and_then(|index| self.seen.get_mut(index)) {
            Some(seen) if !*seen => *seen = true,
            _ => self.has_extra = true,
        }
    }

    pub fn is_exact(&self) -> bool {
        !self.has_extra && !self.seen.contains(&false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listing_is_exact_only_with_each_name_once() {
        let names = Names::new(7, 300);
        let is_exact = |from: u64, extra: Option<String>| {
            let mut listing = Listing::new(names);
            for name in (from..300).rev().map(|index| names.name(index)).chain(extra) {
                listing.add(&name);
            }
            listing.is_exact()
        };
        assert!((0..300).all(|index| names.name(index).len() == 20));
        assert!(is_exact(0, None));
        assert!(!is_exact(1, None));
        for extra in [names.name(5), names.name(300), "owner".to_owned()] {
            assert!(!is_exact(0, Some(extra.clone())));
            assert!(!is_exact(1, Some(extra)));
        }
    }
}
