//! Stops a Windows build early and with one line, instead of many errors about missing Unix APIs.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("CARGO_CFG_WINDOWS").is_some() {
        println!(
            "cargo::error=throng does not build for Windows; use WSL 2: https://learn.microsoft.com/windows/wsl/install"
        );
    }
}
