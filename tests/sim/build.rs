//! This package's binaries override libc's `getrandom` (`src/entropy.rs`). Crates that resolve the symbol at run time find the override
//! only if the binary exports it.

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    println!("cargo:rustc-link-arg=-Wl,--export-dynamic-symbol=getrandom");
}
