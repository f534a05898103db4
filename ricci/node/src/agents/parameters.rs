//! Which parameters can be passed to a resource agent.

/// Parameters become environment variables. Shell scripts cannot read a name with a hyphen or a dot, but other agents
/// can, and Pacemaker passes such names, too.
pub fn is_passable(name: &str, value: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_-.".contains(letter);
    !name.is_empty() && name.chars().all(is_plain) && !value.contains('\0')
}
