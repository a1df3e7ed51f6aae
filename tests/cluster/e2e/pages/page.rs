//! Extracts the shell examples and their expected responses from Markdown pages.

use std::path::Path;
use std::process::Command;

#[derive(Debug)]
pub struct Page {
    /// Relative to the repository's root.
    pub path: String,
    pub examples: Vec<Example>,
}

/// A block of shell commands.
#[derive(Debug)]
pub struct Example {
    /// The line number of its opening fence.
    pub line: usize,
    pub commands: String,
    /// The expected response to the last command, if the page shows one.
    pub answer: Option<String>,
}

/// All pages with examples, sorted by path. Untracked files are skipped: they are the developer's own, and may not be safe to run.
pub fn all(root: &Path) -> Vec<Page> {
    let listed = Command::new("git")
        .args(["ls-files", "--cached", "*.md"])
        .current_dir(root)
        .output()
        .expect("git runs");
    assert!(
        listed.status.success(),
        "{}",
        String::from_utf8_lossy(&listed.stderr)
    );
    let paths = String::from_utf8(listed.stdout).expect("text");
    let read = |path: &str| {
        let text = std::fs::read_to_string(root.join(path)).ok()?;
        let examples = examples(&text);
        (!examples.is_empty()).then(|| Page {
            path: path.to_owned(),
            examples,
        })
    };
    paths.lines().filter_map(read).collect()
}

/// A fenced code block.
struct Block<'a> {
    language: &'a str,
    first: usize,
    /// The index of the line after the closing fence.
    after: usize,
}

fn examples(text: &str) -> Vec<Example> {
    let lines: Vec<&str> = text.lines().collect();
    let mut blocks: Vec<Block<'_>> = Vec::new();
    let mut open = None;
    for (number, line) in lines.iter().enumerate() {
        // Blocks in lists are indented.
        let Some(language) = line.trim_start().strip_prefix("```") else {
            continue;
        };
        open = match open {
            None => Some((language.trim(), number + 1)),
            Some((language, first)) => {
                let after = number + 1;
                blocks.push(Block {
                    language,
                    first,
                    after,
                });
                None
            }
        };
    }
    let inside = |block: &Block<'_>| lines[block.first..block.after - 1].join("\n");
    let is_shell = |block: &Block<'_>| ["sh", "bash", "shell", "console"].contains(&block.language);
    let shell = blocks.iter().enumerate().filter(|(_, block)| is_shell(block));
    let example = |(place, block): (usize, &Block<'_>)| {
        let answer = blocks.get(place + 1).filter(|next| {
            let between = lines[block.after..next.first - 1].iter();
            next.language == "json" && between.filter(|line| !line.trim().is_empty()).count() <= 1
        });
        Example {
            line: block.first,
            commands: inside(block),
            answer: answer.map(inside),
        }
    };
    shell.map(example).collect()
}

#[test]
fn untracked_pages_are_skipped() {
    if !throng_tools::has("git") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    for name in ["page.md", "notes.md"] {
        std::fs::write(dir.path().join(name), "```sh\ntrue\n```\n").expect("written");
    }
    for args in [["init", "--quiet"], ["add", "page.md"]] {
        let done = Command::new("git").args(args).current_dir(dir.path()).status();
        assert!(done.expect("git runs").success());
    }
    let found = all(dir.path());
    let paths: Vec<&str> = found.iter().map(|page| page.path.as_str()).collect();
    assert_eq!(paths, ["page.md"]);
}

#[test]
fn examples_are_extracted_with_their_expected_responses() {
    let text = "# Page\n```sh\none\ntwo\n```\n\nsays\n\n```json\n{}\n```\n\n* a list\n  ```sh\n  three\n  ```\n\n## Next\n\ntext\n```json\n[]\n```\n";
    let found = examples(text);
    let [first, second] = &found[..] else {
        panic!("{found:?}")
    };
    assert_eq!((first.line, first.commands.as_str()), (2, "one\ntwo"));
    assert_eq!(first.answer.as_deref(), Some("{}"));
    assert_eq!((second.line, second.commands.as_str()), (14, "  three"));
    assert_eq!(second.answer, None, "another section begins between them");
}
