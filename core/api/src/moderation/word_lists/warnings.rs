//! Heuristics for the entries of a word list that are probably mistakes. The list is stored regardless.

use std::collections::BTreeSet;

use throng_protocol::cluster::moderation::{STARS, WordList, WordPattern};

/// The entries that one warning quotes.
const EXAMPLES_MAX: usize = 10;

/// Next to a wildcard, so few letters of an alphabet occur in many words.
const SHORT_LETTERS_MAX: usize = 2;

/// The first character of the Chinese, Japanese and Korean scripts, in which two characters are a whole word.
const FIRST_CJK: char = '\u{2e80}';

/// Some of the most frequent words and endings of widely used languages, in lower case.
const EVERYDAY: &str = "the and you that this for are was not have with but what can to of in is it on we be my me so do no ok yes ing ion \
    tion ent der die das und ich ist nicht ein sch de la le les et un une je pas que el en es los por um não di che il и не на что это как \
    في من على 我们 你们 他们 什么 这个 那个 一个 可以 没有 知道 时间 时候 现在 今天 就是 不是 自己 你好 谢谢 我們 什麼 這個 時間 \
    です ます する した ない いる ある から って 니다 하는 있는 에서";

/// One sentence for each kind of mistake that the list has.
pub(super) fn of(list: &WordList) -> Vec<String> {
    let everyday: BTreeSet<&str> = EVERYDAY.split(' ').collect();
    let exceptions: BTreeSet<&String> = list.exceptions.iter().collect();
    let entries = list.words.iter().chain(&list.exceptions);
    let stars = if list.wildcards {
        "these entries have a literal star, because only one at the start or the end of a word is a wildcard"
    } else {
        "these entries have a literal star, because `wildcards` is off for this list"
    };
    let words = || list.words.iter();
    [
        warning(
            stars,
            entries.filter(|entry| list.pattern(entry).literal.contains(STARS)),
        ),
        warning(
            "these words are so short or common that they may match nearly everything",
            words().filter(|word| is_broad(list.pattern(word), &everyday)),
        ),
        warning(
            "these words are also exceptions, so they never match",
            words().filter(|word| exceptions.contains(word)),
        ),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn is_broad(pattern: WordPattern<'_>, everyday: &BTreeSet<&str>) -> bool {
    let literal = pattern.literal;
    let has_wildcard = pattern.has_leading_wildcard || pattern.has_trailing_wildcard;
    let is_short = match literal.chars().count() {
        // A single emoji or symbol is specific.
        1 => literal.contains(|only: char| {
            only.is_alphanumeric() || only.is_ascii() || "，。、！？：＊’".contains(only)
        }),
        count => {
            let is_alphabet = |letter: char| letter.is_alphanumeric() && letter < FIRST_CJK;
            has_wildcard && count <= SHORT_LETTERS_MAX && literal.chars().all(is_alphabet)
        }
    };
    is_short || everyday.contains(literal.to_lowercase().as_str())
}

fn warning<'a>(problem: &str, mut entries: impl Iterator<Item = &'a String>) -> Option<String> {
    let examples = entries.by_ref().take(EXAMPLES_MAX);
    let mut examples = Vec::from_iter(examples.map(|entry| format!("\"{entry}\"")));
    match entries.count() {
        0 => {}
        more => examples.push(format!("and {more} more")),
    }
    (!examples.is_empty()).then(|| format!("{problem}: {}", examples.join(", ")))
}

#[cfg(test)]
mod tests {
    use throng_protocol::cluster::moderation::WordAction;

    use super::*;

    fn warnings(words: &str, exceptions: &str, wildcards: bool) -> Vec<String> {
        let entries = |entries: &str| entries.split_terminator(',').map(str::to_owned).collect();
        of(&WordList {
            action: WordAction::Mask,
            words: entries(words),
            exceptions: entries(exceptions),
            wildcards,
        })
    }

    #[test]
    fn each_mistake_has_one_warning_that_quotes_its_entries() {
        for (words, exceptions, wildcards, end) in [
            (
                "darn*,hell",
                "*ok",
                false,
                r#"is off for this list: "darn*", "*ok""#,
            ),
            ("darn*,f*ck,go *", "", true, r#"is a wildcard: "f*ck", "go *""#),
            (
                "出,时间,1,?,The",
                "",
                false,
                r#"everything: "出", "时间", "1", "?", "The""#,
            ),
            ("*e*,sh*,*ing", "", true, r#"everything: "*e*", "sh*", "*ing""#),
            ("a,b,c,d,e,f,g,h,i,j,k,l", "", false, r#""j", and 2 more"#),
            ("darn,hell", "hell", false, r#"never match: "hell""#),
        ] {
            let warnings = warnings(words, exceptions, wildcards);
            assert!(
                matches!(&warnings[..], [only] if only.ends_with(end)),
                "{warnings:?}"
            );
        }
        let ordinary = warnings("darn*,*heck*,*傻瓜*,ばか,bs,88,🖕,*🖕🏻*", "darning,the", true);
        assert_eq!(ordinary, Vec::<String>::new());
    }
}
