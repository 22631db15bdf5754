//! Resource amounts as fixed-point integers, so that scaling decisions never depend on floating-point rounding.
//! Only `scaling::ray_exact` makes decisions with floats, to reproduce Ray's arithmetic.

use crate::shared_map::SharedMap;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use core::fmt;
use core::iter::Sum;
use core::ops::{Add, AddAssign, Sub, SubAssign};
use core::str::FromStr;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// An amount of a resource in ten-thousandths of a unit, which is Ray's precision.
///
/// The value is an `i128`, because 10¹⁵ bytes in ten-thousandths overflow 64 bits. Arithmetic saturates, so a huge
/// amount never wraps around into a small one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Quantity(i128);

/// Ten-thousandths in one whole unit.
const PER_UNIT: i128 = 10_000;

impl Quantity {
    pub const ZERO: Self = Self(0);
    /// One whole unit.
    pub const ONE: Self = Self(PER_UNIT);

    /// Creates a quantity from whole units, such as CPUs, GPUs or bytes.
    pub const fn units(n: i64) -> Self {
        Self(n as i128 * PER_UNIT)
    }

    /// Creates a quantity from ten-thousandths of a unit.
    pub const fn ten_thousandths(n: i128) -> Self {
        Self(n)
    }

    pub const fn as_ten_thousandths(self) -> i128 {
        self.0
    }

    /// Rounds a float to the nearest quantity. Returns `None` for NaN and infinities.
    #[allow(clippy::float_arithmetic, reason = "converts floats from external APIs to integers")]
    pub fn from_f64(value: f64) -> Option<Self> {
        if !value.is_finite() {
            return None;
        }
        // Whole numbers (bytes) convert exactly; scaling them as floats would lose their last digits.
        let whole = value as i128;
        if whole as f64 == value {
            return Some(Self(whole.saturating_mul(PER_UNIT)));
        }
        let scaled = value * PER_UNIT as f64;
        // The cast truncates toward zero, so adding half a step away from zero rounds to the nearest.
        Some(Self(if scaled < 0.0 { scaled - 0.5 } else { scaled + 0.5 } as i128))
    }

    /// Converts to a float, for external APIs and for reproducing Ray's arithmetic.
    #[allow(clippy::float_arithmetic, reason = "converts integers to floats for external APIs")]
    pub fn to_f64(self) -> f64 {
        if self.0 % PER_UNIT == 0 { (self.0 / PER_UNIT) as f64 } else { self.0 as f64 / PER_UNIT as f64 }
    }

    pub const fn is_zero(self) -> bool {
        self.0 == 0
    }

    /// Returns `self - other`, or zero if that would be negative.
    pub fn saturating_sub(self, other: Self) -> Self {
        Self(self.0.saturating_sub(other.0).max(0))
    }

    /// Multiplies by `n`, saturating on overflow.
    pub fn times(self, n: u64) -> Self {
        Self(self.0.saturating_mul(n as i128))
    }
}

impl Add for Quantity {
    type Output = Self;
    fn add(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }
}
impl Sub for Quantity {
    type Output = Self;
    fn sub(self, other: Self) -> Self {
        Self(self.0.saturating_sub(other.0))
    }
}
impl AddAssign for Quantity {
    fn add_assign(&mut self, other: Self) {
        *self = *self + other;
    }
}
impl SubAssign for Quantity {
    fn sub_assign(&mut self, other: Self) {
        *self = *self - other;
    }
}
impl Sum for Quantity {
    fn sum<I: Iterator<Item = Self>>(iter: I) -> Self {
        iter.fold(Self::ZERO, Add::add)
    }
}

impl fmt::Display for Quantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = self.0.unsigned_abs() / 10_000;
        let rest = self.0.unsigned_abs() % 10_000;
        let sign = if self.0 < 0 { "-" } else { "" };
        if rest == 0 {
            return f.pad(&alloc::format!("{sign}{whole}"));
        }
        let digits = alloc::format!("{rest:04}");
        f.pad(&alloc::format!("{sign}{whole}.{}", digits.trim_end_matches('0')))
    }
}
impl fmt::Debug for Quantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The error for text that is not a decimal number with at most four digits after the point.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParseQuantityError(String);

impl fmt::Display for ParseQuantityError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:?} is not an amount: write a decimal number with at most four digits after the point",
            self.0
        )
    }
}
impl core::error::Error for ParseQuantityError {}

impl FromStr for Quantity {
    type Err = ParseQuantityError;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = || ParseQuantityError(text.to_string());
        let (negative, digits) = text.strip_prefix('-').map_or((false, text), |rest| (true, rest));
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        let is_numeric = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
        if whole.is_empty() || fraction.len() > 4 || !is_numeric(whole) || !is_numeric(fraction) {
            return Err(invalid());
        }

        let whole: i128 = whole.parse().map_err(|_| invalid())?;
        // Pad the fraction to four digits: `.5` is 5,000 ten-thousandths.
        let fraction: i128 = alloc::format!("{fraction:0<4}").parse().map_err(|_| invalid())?;
        let value = whole.saturating_mul(PER_UNIT).saturating_add(fraction);
        Ok(Self(if negative { -value } else { value }))
    }
}

// A quantity is serialized as a decimal string, because some JSON readers round large numbers.
impl Serialize for Quantity {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
impl<'de> Deserialize<'de> for Quantity {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

/// Amounts by resource name. A missing name means an amount of zero.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Resources(pub SharedMap<Quantity>);

impl Resources {
    /// Raises each resource to its amount in `other`, if that is larger.
    pub fn raise_to(&mut self, other: &Self) {
        for (name, amount) in other.iter() {
            if amount > self.get(name) {
                self.0.insert(name.clone(), amount);
            }
        }
    }

    /// The total number of accelerators of all kinds, by Ray's resource names.
    pub fn accelerators(&self) -> Quantity {
        crate::demand::ACCELERATORS.iter().map(|name| self.get(name)).sum()
    }

    /// The size of a Ray node in CPU equivalents, weighted roughly by cloud prices: 8 GiB of memory count as one CPU,
    /// and an accelerator as 16.
    pub fn ray_size(&self) -> Quantity {
        // 8 GiB are 2³³ bytes.
        let memory = Quantity::ten_thousandths(self.get("memory").as_ten_thousandths() >> 33);
        self.get("CPU") + memory + self.accelerators().times(16)
    }

    /// The number of CPUs, whether the resource is named `cpu` (Kubernetes) or `CPU` (Ray).
    pub fn cpus(&self) -> Quantity {
        self.get("cpu").max(self.get("CPU"))
    }

    /// The amount of a resource, or zero if it is not listed.
    pub fn get(&self, name: &str) -> Quantity {
        self.0.get(name).copied().unwrap_or_default()
    }

    /// Iterates over the resources in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, Quantity)> {
        self.0.iter().map(|(name, &amount)| (name, amount))
    }

    /// Sets each resource that `other` lists to its amount there.
    pub fn overwrite(&mut self, other: &Self) {
        self.0.extend(other.iter().map(|(name, amount)| (name.clone(), amount)));
    }

    /// Removes the resources whose amount is zero.
    pub fn drop_zeros(&mut self) {
        if self.0.values().any(|amount| amount.is_zero()) {
            *self = self
                .iter()
                .filter(|(_, amount)| !amount.is_zero())
                .map(|(name, amount)| (name.clone(), amount))
                .collect();
        }
    }

    /// Adds the amounts of `other`, resource by resource.
    pub fn add(&mut self, other: &Self) {
        for (name, amount) in other.iter() {
            *self.0.entry(name.clone()).or_default() += amount;
        }
    }
}

impl<N: Into<Arc<str>>> FromIterator<(N, Quantity)> for Resources {
    fn from_iter<I: IntoIterator<Item = (N, Quantity)>>(iter: I) -> Self {
        Self(iter.into_iter().map(|(name, amount)| (name.into(), amount)).collect())
    }
}

impl fmt::Display for Resources {
    /// Formats as `CPU 4, GPU 1`, or as `nothing` if no resource is listed.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("nothing");
        }
        for (n, (name, amount)) in self.iter().enumerate() {
            write!(f, "{}{name} {amount}", if n == 0 { "" } else { ", " })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_and_back() {
        for text in ["0", "1", "0.0001", "-2.5", "1000000000000000", "340282366920938"] {
            assert_eq!(text.parse::<Quantity>().map(|q| q.to_string()).as_deref(), Ok(text));
        }
        for text in ["", ".", "1.00001", "1e3", "a", "--1", "1.-1"] {
            assert!(text.parse::<Quantity>().is_err(), "{text}");
        }
    }

    #[test]
    fn floats_in_and_out_keep_four_digits() {
        for value in [0.0, 0.1, 0.3333, 0.0001, 1.5, 64.0, 1e15, 137_438_953_472.0] {
            assert_eq!(Quantity::from_f64(value).map(Quantity::to_f64), Some(value));
        }
        assert_eq!(Quantity::from_f64(f64::NAN), None);
        assert_eq!(Quantity::from_f64(f64::INFINITY), None);
    }
}
