//! Formats the times of a status.

use jiff::Timestamp;

pub(in crate::operator) fn time(milliseconds: u64) -> Timestamp {
    i64::try_from(milliseconds)
        .ok()
        .and_then(|count| Timestamp::from_millisecond(count).ok())
        .unwrap_or_default()
}

/// A time as `source.object.time` takes it. A rounded one could be in a gap.
pub(in crate::operator) fn written_ms(milliseconds: u64) -> String {
    format!("{:.3}", time(milliseconds))
}

/// Formats a time as metav1.Time.
pub(in crate::operator) fn written(time: Timestamp) -> String {
    format!("{time:.0}")
}
