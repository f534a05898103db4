//! Makes cargo rebuild the crate when a migration or a language is added; the macros that embed them do not.

fn main() {
    for folder in ["migrations", "locales"] {
        println!("cargo:rerun-if-changed=../../{folder}");
    }
}
