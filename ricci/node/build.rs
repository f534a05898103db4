//! Links the corosync client libraries. Their headers are not needed, because we have our own declarations.

mod libraries;

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    for library in ["cpg", "cfg", "cmap", "quorum", "votequorum"] {
        println!("cargo:rustc-link-lib=dylib={library}");
    }
    let setting = |name| std::env::var(name).unwrap_or_default();
    // Otherwise the linker searches other folders than `cc` does.
    let is_plain = setting("HOST") == setting("TARGET")
        && setting("RUSTC_LINKER").is_empty()
        && !setting("CARGO_ENCODED_RUSTFLAGS").contains("-L");
    if is_plain && let Err(advice) = libraries::check(setting("OUT_DIR").as_ref()) {
        println!("cargo::error={advice}");
    }
}
