//! Writes a timestamp as text, like its `Display` implementation, but without an allocation or `fmt`.

use prost_reflect::prost_types::Timestamp;

use crate::time::START_OF_YEAR_1;

const TEMPLATE: &[u8; 30] = b"0000-00-00T00:00:00.000000000Z";
const SECONDS_PER_DAY: u64 = 24 * 60 * 60;

/// A time in UTC, with 0, 3, 6 or 9 digits after the seconds.
pub(crate) struct Rfc3339 {
    text: [u8; TEMPLATE.len()],
    length: usize,
}

impl Rfc3339 {
    /// Takes a normalized time in the years 1 to 9999.
    pub(crate) fn of(time: Timestamp) -> Self {
        let seconds = time.seconds.abs_diff(START_OF_YEAR_1);
        let [year, month, day] = date((seconds / SECONDS_PER_DAY) as u32);
        let second = (seconds % SECONDS_PER_DAY) as u32;
        let nanos = time.nanos.unsigned_abs();
        let mut text = *TEMPLATE;
        write_digits(&mut text[..4], year);
        write_digits(&mut text[5..7], month);
        write_digits(&mut text[8..10], day);
        write_digits(&mut text[11..13], second / 60 / 60);
        write_digits(&mut text[14..16], second / 60 % 60);
        write_digits(&mut text[17..19], second % 60);
        write_digits(&mut text[20..29], nanos);
        let unused = match nanos {
            0 => ".000000000",
            _ if nanos.is_multiple_of(1_000_000) => "000000",
            _ if nanos.is_multiple_of(1_000) => "000",
            _ => "",
        };
        let length = TEMPLATE.len() - unused.len();
        text[length - 1] = b'Z';
        Self { text, length }
    }
}

impl AsRef<[u8]> for Rfc3339 {
    fn as_ref(&self) -> &[u8] {
        &self.text[..self.length]
    }
}

#[inline(always)]
fn write_digits(digits: &mut [u8], mut number: u32) {
    for digit in digits.iter_mut().rev() {
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
}

/// Returns the year, month and day that is `days` after the start of the year 1.
///
/// It counts years from March, so that a leap day is the last day of its year, and month lengths repeat after 5 months.
fn date(days: u32) -> [u32; 3] {
    const MARCH_TO_DECEMBER: u32 = 306;
    const FIVE_MONTHS: u32 = 153;
    const FOUR_YEARS: u32 = 4 * 365 + 1;
    const FOUR_CENTURIES: u32 = 100 * FOUR_YEARS - 3;
    // Returns a period and the day in it, where the last of four periods has one more day.
    let split = |day: u32, four_periods: u32| ((4 * day + 3) / four_periods, (4 * day + 3) % four_periods / 4);
    let (century, day) = split(days + MARCH_TO_DECEMBER, FOUR_CENTURIES);
    let (year, day) = split(day, FOUR_YEARS);
    let (after_march, day_of_month) = ((5 * day + 2) / FIVE_MONTHS, (5 * day + 2) % FIVE_MONTHS / 5);
    [100 * century + year + u32::from(day >= MARCH_TO_DECEMBER), (after_march + 2) % 12 + 1, day_of_month + 1]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::YEARS_1_TO_9999;

    #[test]
    fn times_are_written_as_by_prost() {
        let nanos = [0, 1, 1_000, 120_000, 1_000_000, 500_000_000, 999_999_999].into_iter().cycle();
        let (first, last) = YEARS_1_TO_9999.into_inner();
        // The calendar repeats after 400 years.
        let each_day = (first..).step_by(SECONDS_PER_DAY as usize - 1).take(401 * 366);
        let all_years = (first..last).step_by(10_000_019);
        for (seconds, nanos) in each_day.chain(all_years).chain([-1, 0, last]).zip(nanos) {
            let time = Timestamp { seconds, nanos };
            assert_eq!(Rfc3339::of(time).as_ref(), time.to_string().as_bytes(), "{time}");
        }
    }
}
