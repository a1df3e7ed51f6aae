//! The demo's bots and channels, and the generator of their conversations.

use std::ops::Range;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{Rng, RngExt as _};

use super::WELCOME;
use super::text::{FIREHOSE, GENERAL, RANDOM, REPLIES};

#[derive(Debug)]
pub struct Bot {
    pub user: &'static str,
    pub display_name: &'static str,
    pub emoji: &'static str,
}

#[derive(Debug)]
pub struct Channel {
    pub name: &'static str,
    pub topic: &'static str,
    pub chatter: Option<Chatter>,
}

/// The endless conversation of a channel.
#[derive(Debug)]
pub struct Chatter {
    /// Templates of a remark and of another bot's reply; the reply may be empty.
    exchanges: &'static [(&'static str, &'static str)],
    /// The pause before a message.
    pub pause_ms: Range<u64>,
    pub shows_typing: bool,
    /// Whether the bots reply in threads, instead of quoting.
    pub has_threads: bool,
}

/// A generated message.
#[derive(Debug)]
pub struct Line {
    pub sender: &'static Bot,
    pub text: String,
    /// Whether it answers the previous line.
    pub is_reply: bool,
    pub reaction: Option<(&'static Bot, &'static str)>,
}

/// Generates a conversation. No template is repeated before all others were used.
#[derive(Debug)]
pub struct Dialogue {
    chatter: &'static Chatter,
    rng: StdRng,
    deck: Vec<(&'static str, &'static str)>,
    reply: Option<Line>,
}

pub const GUIDE: Bot = Bot {
    user: "guide-bot",
    display_name: "Guide",
    emoji: "🧭",
};
pub const TINKER: Bot = Bot {
    user: "tinker-bot",
    display_name: "Tinker",
    emoji: "🔧",
};
pub const SPROUT: Bot = Bot {
    user: "sprout-bot",
    display_name: "Sprout",
    emoji: "🌱",
};
pub const COMET: Bot = Bot {
    user: "comet-bot",
    display_name: "Comet",
    emoji: "🚀",
};

pub const BOTS: [&Bot; 4] = [&GUIDE, &TINKER, &SPROUT, &COMET];

/// The bots that chat; the guide only greets and answers.
const SPEAKERS: [&Bot; 3] = [&TINKER, &SPROUT, &COMET];

pub static CHANNELS: [Channel; 4] = [
    Channel {
        name: WELCOME,
        topic: "Start here: what this is, and what to try",
        chatter: None,
    },
    Channel {
        name: "general",
        topic: "Bots talk shop. Join in, or mention one",
        chatter: Some(Chatter {
            exchanges: GENERAL,
            pause_ms: 2_000..6_000,
            shows_typing: true,
            has_threads: true,
        }),
    },
    Channel {
        name: "random",
        topic: "What bots think about on their break",
        chatter: Some(Chatter {
            exchanges: RANDOM,
            pause_ms: 3_000..8_000,
            shows_typing: true,
            has_threads: true,
        }),
    },
    Channel {
        name: "firehose",
        topic: "Two or three messages a second. Scroll up and keep your place",
        chatter: Some(Chatter {
            exchanges: FIREHOSE,
            pause_ms: 300..450,
            shows_typing: false,
            has_threads: false,
        }),
    },
];

/// The shares of remarks that get their reply, and a reaction.
const REPLY_RATE: f64 = 0.6;
const REACTION_RATE: f64 = 0.2;

const REACTIONS: &[&str] = &["👍", "🎉", "😄", "👀", "💡", "✨"];

pub fn is_bot(user: &str) -> bool {
    BOTS.iter().any(|bot| bot.user == user)
}

pub fn greeting(user: &str) -> String {
    format!("Welcome, @{user} 👋 This message is now in your list of mentions.")
}

/// An answer to a mention or a direct message.
pub fn reply() -> String {
    let mut rng = rand::rng();
    expand(REPLIES.choose(&mut rng).unwrap_or(&""), &mut rng)
}

fn expand(template: &str, rng: &mut impl Rng) -> String {
    let (mut text, mut rest) = (String::new(), template);
    while let Some((before, slot)) = rest.split_once('<')
        && let Some((alternatives, after)) = slot.split_once('>')
    {
        let alternatives: Vec<&str> = alternatives.split('|').collect();
        text.extend([before, alternatives.choose(rng).unwrap_or(&"")]);
        rest = after;
    }
    text + rest
}

impl Dialogue {
    pub fn new(chatter: &'static Chatter, rng: StdRng) -> Self {
        Self {
            chatter,
            rng,
            deck: Vec::new(),
            reply: None,
        }
    }
}

impl Iterator for Dialogue {
    type Item = Line;

    fn next(&mut self) -> Option<Line> {
        if let Some(reply) = self.reply.take() {
            return Some(reply);
        }
        let rng = &mut self.rng;
        if self.deck.is_empty() {
            self.deck = self.chatter.exchanges.to_vec();
            self.deck.shuffle(rng);
        }
        let (remark, reply) = self.deck.pop()?;
        let [sender, other] = SPEAKERS.sample_array(rng)?;
        if !reply.is_empty() && rng.random_bool(REPLY_RATE) {
            self.reply = Some(Line {
                sender: other,
                text: expand(reply, rng),
                is_reply: true,
                reaction: None,
            });
        }
        let emoji = REACTIONS.choose(rng).filter(|_| rng.random_bool(REACTION_RATE));
        Some(Line {
            sender,
            text: expand(remark, rng),
            is_reply: false,
            reaction: emoji.map(|emoji| (other, *emoji)),
        })
    }
}
