//! Makes cargo rebuild luci when a static file is added; the macro that embeds them does not.

fn main() {
    println!("cargo:rerun-if-changed=../static");
}
