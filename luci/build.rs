//! Makes cargo rebuild luci when a static file or a page of the manual is added; the macro that embeds them does not.

fn main() {
    println!("cargo:rerun-if-changed=../static");
    println!("cargo:rerun-if-changed=../docs");
}
