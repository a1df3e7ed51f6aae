//! Generated English and Chinese, and the naive tokenizer for it.

use rand::RngExt as _;
use rand::rngs::StdRng;

/// The words of each language.
const WORDS: usize = 50_000;

/// The most frequent words. The others are made up.
const ENGLISH: &str = "the to and a of I you it is that in for this on with have be not but we can are if so was at just what do about";
const CHINESE: &str = "的 了 我 是 你 在 不 有 我们 这个 就 可以 没有 什么 一下 问题 现在 知道 时候 今天";

/// Repeated by their frequency in English.
const LETTERS: &[u8] =
    b"eeeeeeeeeeeetttttttttaaaaaaaaoooooooiiiiiiinnnnnnnsssssshhhhhhrrrrrrddddllllcccuuummwwffggyyppbvk";

/// The Han characters in use: a literate reader's.
const CHARACTERS: usize = 3_500;

/// The characters that search takes for others. The naive tokenizer does not, so the text has none of them.
const VARIANTS: &str = include_str!("../../../core/search/src/text/simplified.txt");

pub struct Vocabulary {
    english: Vec<String>,
    chinese: Vec<String>,
}

/// A rank below `count` by Zipf's law: its probability is inversely proportional to it.
fn zipf(count: usize, random: &mut StdRng) -> usize {
    (count as f64).powf(random.random()) as usize - 1
}

impl Vocabulary {
    pub fn new(random: &mut StdRng) -> Self {
        let [mut english, mut chinese]: [Vec<String>; 2] =
            [ENGLISH, CHINESE].map(|words| words.split(' ').map(str::to_owned).collect());
        let distinct = ('\u{4e00}'..).filter(|character| !VARIANTS.contains(*character));
        let han: Vec<char> = distinct.take(CHARACTERS).collect();
        while english.len() < WORDS {
            let letters = 0..random.random_range(4..=10_usize);
            let letters = letters.map(|_| char::from(LETTERS[random.random_range(0..LETTERS.len())]));
            english.push(letters.collect());
            let characters = 0..[1, 2, 2, 2, 2, 3][random.random_range(0..6_usize)];
            chinese.push(characters.map(|_| han[zipf(CHARACTERS, random)]).collect());
        }
        Self { english, chinese }
    }

    /// A sentence of 3 to 25 words. Three in ten are Chinese, without spaces.
    pub fn sentence(&self, random: &mut StdRng) -> String {
        let (words, space, comma) = match random.random_ratio(3, 10) {
            true => (&self.chinese, "", "，"),
            false => (&self.english, " ", ", "),
        };
        let mut text = String::new();
        for _ in 0..random.random_range(3..=25) {
            let word = &words[zipf(words.len(), random)];
            match random.random_range(0..20) {
                0 => text.extend([word.to_uppercase().as_str(), space]),
                1 | 2 => text.extend([word.as_str(), comma]),
                _ => text.extend([word.as_str(), space]),
            }
        }
        text
    }
}

/// The terms of a generated text, each between spaces, so that a word or phrase occurs if it is a substring. A comma between two
/// Han characters is a term too.
pub fn terms(text: &str) -> String {
    let mut terms = String::from(" ");
    let mut has_comma = false;
    for character in text.chars().chain([' ']) {
        if character.is_ascii_alphanumeric() {
            terms.push(character.to_ascii_lowercase());
            continue;
        }
        if !terms.ends_with(' ') {
            terms.push(' ');
        }
        if character.is_alphabetic() {
            if has_comma && terms.trim_end().ends_with(|last: char| !last.is_ascii()) {
                terms.push_str("， ");
            }
            terms.extend([character, ' ']);
        }
        has_comma = character == '，' || has_comma && character == ' ';
    }
    terms
}
