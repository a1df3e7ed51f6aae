//! Lists the files of `protocol/vectors`, so that the binary embeds them all.
use std::path::PathBuf;
use std::{env, fs};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    const VECTORS: &str = "../protocol/vectors";
    println!("cargo::rerun-if-changed={VECTORS}");
    let mut rows = Vec::new();
    for directory in fs::read_dir(VECTORS)? {
        let directory = directory?;
        if !directory.path().is_dir() {
            continue;
        }
        for file in fs::read_dir(directory.path())? {
            let path = file?.path();
            if let Some(stem) = path
                .file_name()
                .and_then(|name| name.to_str()?.strip_suffix(".json"))
            {
                let text = format!("include_str!(concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/\", {path:?}))");
                rows.push(format!("({:?}, {stem:?}, {text}),\n", directory.file_name()));
            }
        }
    }
    rows.sort();
    Ok(fs::write(
        PathBuf::from(env::var("OUT_DIR")?).join("vectors.rs"),
        format!("&[{}]", rows.concat()),
    )?)
}
