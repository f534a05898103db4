//! For tests that enumerate many similar cases. `cargo xtask test` and the merge gate set `SAMPLE=1`.

/// A prime, so that the sample does not follow a short pattern in the cases.
const EVERY: usize = 5;

/// All cases, or always the same part of them.
pub(crate) fn sample<T>(cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    let is_wanted = std::env::var_os("SAMPLE").is_some_and(|value| value == "1");
    cases.into_iter().step_by(if is_wanted { EVERY } else { 1 })
}
