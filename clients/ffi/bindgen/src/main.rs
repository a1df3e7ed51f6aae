//! Generates the language bindings for `throng-ffi`: UniFFI's generator, in the version that the library uses. Under
//! its usual name, maturin would look for it in the root of this workspace.

fn main() {
    uniffi::uniffi_bindgen_main();
}
