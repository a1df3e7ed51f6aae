//! Seeded names, and a naive search among them. It shares no code with the product, and folds only the generated alphabet.

use rand::distr::weighted::WeightedIndex;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

/// The first people, with their display names. No generated name has `小` or `q`.
pub const FIXED: [(&str, &str); 4] = [
    ("xiaoming", "王小明"),
    ("José", "José Müller"),
    ("Kicked", "Quux One"),
    ("Erased", "Quux Two"),
];

/// The most frequent names. Random syllables form the long tail.
const GIVEN: &str =
    "Maria John Anna David José Mohammed Sofía Daniel Zoë Michael Łukasz Chloé Søren Emma François Jürgen";
const FAMILY: &str =
    "Smith García Müller Johnson Martin Silva Rodríguez Kim Nguyen Novák Brown Núñez Rossi Jørgensen Schäfer";
const CONSONANTS: &str = "mslrntdkbhjgcpvfwzñł";
const VOWELS: &str = "aeiouéáöü";
const HAN_FAMILY: &str = "王李张刘陈杨黄赵吴周張陳劉徐孙马朱胡郭何";
const HAN_GIVEN: &str = "伟芳娜敏静丽强磊军洋勇艳杰娟涛明超秀霞平刚华文偉麗";

/// Each character that folding changes, other than by case, followed by its replacement.
const FOLDS: &str = "éeëeáaäaíióoöoøoúuüuñnłlçc張张陳陈劉刘偉伟麗丽";

#[derive(Debug)]
pub struct Person {
    pub user: String,
    /// Empty for none.
    pub display_name: String,
    /// The user number, once it is known.
    pub number: u64,
    /// The folded forms of [`Self::texts`].
    terms: Vec<String>,
}

impl Person {
    fn new(user: String, display_name: String) -> Self {
        let mut person = Self {
            user,
            display_name,
            number: 0,
            terms: Vec::new(),
        };
        person.terms = person.texts().into_iter().map(fold).collect();
        person
    }

    /// The user name, and the display name from each of its words on.
    fn texts(&self) -> Vec<&str> {
        let name = &self.display_name;
        let is_start =
            |&(at, first): &(usize, char)| at == 0 || is_han(first) || name[..at].ends_with([' ', '-']);
        let words = name.char_indices().filter(is_start).map(|(at, _)| &name[at..]);
        words.chain([self.user.as_str()]).collect()
    }
}

/// A list whose items are drawn with Zipf's distribution.
struct Zipf(Vec<String>, WeightedIndex<f64>);

impl Zipf {
    fn new(items: Vec<String>) -> Self {
        let weights = WeightedIndex::new((1..=items.len()).map(|rank| 1.0 / rank as f64));
        Self(items, weights.expect("invariant: no list is empty"))
    }

    fn of_characters(text: &str) -> Self {
        Self::new(text.chars().map(String::from).collect())
    }

    fn of_names(frequent: &str, count: usize, random: &mut StdRng) -> Self {
        let letters = [CONSONANTS, VOWELS].map(Self::of_characters);
        let mut names = Vec::from_iter(frequent.split(' ').map(String::from));
        names.resize_with(count, || {
            let places = 0..random.random_range(4..=8_usize);
            capitalize(&String::from_iter(
                places.map(|place| letters[place % 2].draw(random)),
            ))
        });
        Self::new(names)
    }

    fn draw(&self, random: &mut StdRng) -> &str {
        &self.0[random.sample(&self.1)]
    }
}

/// [`FIXED`], and then random people, of whom `named_percent` have a display name. Each user name is made of that name and an index.
pub fn people(count: usize, named_percent: u32, seed: u64) -> Vec<Person> {
    let random = &mut StdRng::seed_from_u64(seed);
    let (given, family) = (
        Zipf::of_names(GIVEN, 5_000, random),
        Zipf::of_names(FAMILY, 50_000, random),
    );
    let [han_family, han_given] = [HAN_FAMILY, HAN_GIVEN].map(Zipf::of_characters);
    let mut people = Vec::from(FIXED.map(|(user, name)| Person::new(user.to_owned(), name.to_owned())));
    for index in people.len()..count {
        let (first, last) = (given.draw(random), family.draw(random));
        let user = format!("{first}.{last}{index}");
        let user = match random.random_range(0..20) {
            0 => user,
            1..5 => capitalize(&fold(&user)),
            _ => fold(&user),
        };
        let display_name = match random.random_range(0..20) {
            _ if !random.random_ratio(named_percent, 100) => String::new(),
            0 => format!("{first}-{} {last}", given.draw(random)),
            1 => [&han_family, &han_given].map(|list| list.draw(random)).concat(),
            2..5 => [&han_family, &han_given, &han_given]
                .map(|list| list.draw(random))
                .concat(),
            _ => format!("{first} {last}"),
        };
        people.push(Person::new(user, display_name));
    }
    people
}

/// The start of a random member's name, as a user might type it, that meets a condition.
pub fn prefix(members: &[&Person], random: &mut StdRng, is_wanted: fn(&str) -> bool) -> String {
    loop {
        let texts = members[random.random_range(0..members.len())].texts();
        let text = texts.choose(random).copied().unwrap_or_default();
        let typed = String::from_iter(text.chars().take(random.random_range(1..=8)));
        if is_wanted(&typed) {
            return if random.random() {
                typed
            } else {
                typed.to_lowercase()
            };
        }
    }
}

/// All members who match a prefix, in the order of a page.
pub fn search<'a>(members: &[&'a Person], prefix: &str) -> Vec<&'a Person> {
    let prefix = fold(prefix.trim());
    let mut found = Vec::new();
    for &member in members {
        let first = member.terms.iter().filter(|term| term.starts_with(&prefix)).min();
        found.extend(first.map(|term| ((term, member.number), member)));
    }
    found.sort_unstable_by_key(|(position, _)| *position);
    found.into_iter().map(|(_, member)| member).collect()
}

pub fn fold(text: &str) -> String {
    let replace = |letter: char| match letter.is_ascii() {
        true => letter,
        false => {
            let mut pairs = FOLDS.chars().step_by(2).zip(FOLDS.chars().skip(1).step_by(2));
            pairs
                .find(|(from, _)| *from == letter)
                .map_or(letter, |(_, to)| to)
        }
    };
    text.to_lowercase().chars().map(replace).collect()
}

pub fn capitalize(text: &str) -> String {
    let mut letters = text.chars();
    let first = letters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(letters).collect()
}

pub fn is_han(letter: char) -> bool {
    ('\u{4e00}'..='\u{9fff}').contains(&letter)
}
