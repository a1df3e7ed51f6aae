//! The words of the protocol know nothing of how they travel or are stored: only then can one get a field without changing a wire or a
//! folder.
use crate::rust::{code, lines_with, without_tests};
use crate::{Finding, Tree};

/// Where the words are.
const WORDS: &str = "protocol/src/model";

/// The modules of the model whose types are their own encoding.
const SERIALIZABLE: &[&str] = &["history", "user_state"];

/// The parts of their crate that they may name.
const KNOWN: &[&str] = &["code", "ids", "limits", "model", "sort"];

/// Words that can be written by themselves, or name a wire.
#[must_use]
pub fn findings(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for file in tree.rust() {
        let Some(path) = file.path.strip_prefix(WORDS) else {
            continue;
        };
        if path
            .split(['/', '.'])
            .nth(1)
            .is_some_and(|module| SERIALIZABLE.contains(&module))
        {
            continue;
        }
        let code = code(without_tests(&file.text));
        for line in lines_with(&code, "serde") {
            found.push(format!(
                "{}:{line}: a domain type has no `serde`; its encoding is in protocol/src/encoding",
                file.path
            ));
        }
        for (line, text) in (1..).zip(code.lines()) {
            let parts = text.split("crate::").skip(1);
            let names = parts.map(|part| part.split(|c: char| !c.is_alphanumeric() && c != '_').next());
            for name in names.flatten().filter(|name| !KNOWN.contains(name)) {
                found.push(format!(
                    "{}:{line}: a word names `crate::{name}`; others take their words from here, and not the other way",
                    file.path
                ));
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(path: &str, text: &str) -> usize {
        findings(&Tree::of(&[(path, text)])).len()
    }

    #[test]
    fn a_word_that_can_be_written_or_names_a_wire_is_found() {
        let path = "protocol/src/model/fence.rs";
        assert_eq!(found(path, "use serde::Serialize;\n"), 1);
        assert_eq!(
            found(path, "use crate::cluster::Grant;\nuse crate::ids::Seq;\n"),
            1
        );
        assert_eq!(
            found(path, "/// See [`Grant`](crate::cluster::Grant).\nstruct A;\n"),
            0
        );
        assert_eq!(found("protocol/src/cluster.rs", "use serde::Serialize;\n"), 0);
    }
}
