//! Values as the page shows them.

/// A duration as HAProxy shows it, in its two largest units: `1h2m`, `3d4h`, `5s`.
pub(super) fn duration(seconds: u64) -> String {
    let (d, h, m, s) = (seconds / 86400, seconds / 3600 % 24, seconds / 60 % 60, seconds % 60);
    match (d, h, m) {
        (0, 0, 0) => format!("{s}s"),
        (0, 0, _) => format!("{m}m{s}s"),
        (0, _, _) => format!("{h}h{m}m"),
        _ => format!("{d}d{h}h"),
    }
}

/// A duration for a sentence: `26 s`, `3 min`, `2 h 5 min`, `3 d 4 h`.
pub(super) fn spoken(seconds: u64) -> String {
    match (seconds / 86400, seconds / 3600 % 24, seconds / 60 % 60) {
        (0, 0, 0) => format!("{seconds} s"),
        (0, 0, m) => format!("{m} min"),
        (0, h, m) => format!("{h} h {m} min"),
        (d, h, _) => format!("{d} d {h} h"),
    }
}

/// `1 request`, `2 requests`.
pub(super) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// A number with a space between its thousands; other text as it is.
pub(super) fn grouped(number: &str) -> String {
    if number.len() < 5 || !number.bytes().all(|b| b.is_ascii_digit()) {
        return number.to_owned();
    }
    let mut out = String::new();
    for (at, digit) in number.chars().enumerate() {
        if at > 0 && (number.len() - at).is_multiple_of(3) {
            out.push('\u{202f}');
        }
        out.push(digit);
    }
    out
}

pub(super) fn milliseconds(us: u64) -> String {
    match us {
        0..10_000 => format!("{}.{} ms", us / 1000, us / 100 % 10),
        10_000..10_000_000 => format!("{} ms", us / 1000),
        _ => format!("{} s", us / 1_000_000),
    }
}

/// A rate, given in tenths per second.
pub(super) fn rate(tenths: u64) -> String {
    match tenths {
        0..1000 => format!("{}.{}/s", tenths / 10, tenths % 10),
        _ => format!("{}/s", tenths / 10),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_numbers_are_readable() {
        let shown = [5, 65, 3725, 90000].map(duration);
        assert_eq!(shown, ["5s", "1m5s", "1h2m", "1d1h"]);
        assert_eq!([26, 65, 3725, 90000].map(spoken), ["26 s", "1 min", "1 h 2 min", "1 d 1 h"]);
        assert_eq!([0, 1].map(|n| counted(n, "request")), ["0 requests", "1 request"]);
        assert_eq!(grouped("1234567"), "1\u{202f}234\u{202f}567");
        assert_eq!(grouped("1234"), "1234");
    }

    #[test]
    fn figures_are_short() {
        let shown = [0, 950, 9_999, 12_345, 61_000_000].map(milliseconds);
        assert_eq!(shown, ["0.0 ms", "0.9 ms", "9.9 ms", "12 ms", "61 s"]);
        assert_eq!([0, 5, 20_576].map(rate), ["0.0/s", "0.5/s", "2057/s"]);
    }
}
