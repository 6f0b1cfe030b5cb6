//! Sizes in bytes, as flags and configuration files write them.

/// Parses a size such as `16KiB`, `64MiB` or `512`.
/// # Errors
/// A message with an example, if the text is no size or the size does not fit into `T`.
pub fn parse_size<T: TryFrom<u64>>(text: &str) -> Result<T, String> {
    let units = [("KiB", 10), ("MiB", 20), ("GiB", 30), ("B", 0), ("", 0)];
    let bytes = units.iter().find_map(|(unit, shift)| {
        let digits = text.strip_suffix(unit)?.trim();
        digits.parse::<u64>().ok()?.checked_mul(1 << shift)
    });

    let fitting = bytes.and_then(|bytes| T::try_from(bytes).ok());
    fitting.ok_or_else(|| format!("{text:?} is not a size such as 64MiB"))
}
