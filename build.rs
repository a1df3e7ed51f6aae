//! Aligns the binary's code to huge pages on Linux; see `src/allocator/src/code_pages.rs`.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is_linux = std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|os| os == "linux");
    if is_linux && std::env::var_os("CARGO_CFG_DEBUG_ASSERTIONS").is_none() {
        println!("cargo::rustc-link-arg-bins=-Wl,-zmax-page-size=0x200000");
    }
}
