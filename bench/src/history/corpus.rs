//! The messages of the history benchmark, from a trace or synthetic, and the readers' random starting positions.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Result;
use rand::RngExt;
use rand::rngs::StdRng;
use serde::Deserialize;
use throng_client::ChannelId;
use throng_protocol::limits::BODY_BYTES_MAX;

/// The number of synthetic channels, as in a real community.
const CHANNELS: usize = 35;
/// The mean size of a synthetic message, which matches that of real messages.
const BYTES: usize = 235;
/// Sampling always keeps this many of a channel's first messages.
const LEAST: usize = 10;

/// The fields of a trace line that this benchmark uses.
#[derive(Debug, Deserialize)]
struct Line {
    ch: ChannelId,
    len: usize,
}

/// The position of a message.
#[derive(Debug, Clone)]
pub struct Place {
    pub channel: ChannelId,
    pub seq: u64,
}

/// The messages to send, in order.
#[derive(Debug)]
pub struct Corpus {
    channels: Vec<ChannelId>,
    /// Each message's index in `channels`, and its size in bytes.
    messages: Vec<(usize, usize)>,
}

impl Corpus {
    /// Samples about `count` messages from a trace, plain or gzip.
    pub fn of_trace(path: &Path, count: usize) -> Result<Self> {
        let lines: Vec<Line> = crate::trace::read(path)?;
        let mut numbers: BTreeMap<&ChannelId, (usize, usize)> = BTreeMap::new();
        let (mut channels, mut messages) = (Vec::new(), Vec::new());
        // Keep evenly spaced lines, and the first ones of each channel.
        let step = lines.len().div_ceil(count).max(1);
        for (place, line) in lines.iter().enumerate() {
            let next = numbers.len();
            let (number, seen) = numbers.entry(&line.ch).or_insert_with(|| {
                channels.push(line.ch.clone());
                (next, 0)
            });
            *seen += 1;
            if place.is_multiple_of(step) || *seen <= LEAST {
                messages.push((*number, line.len.clamp(1, BODY_BYTES_MAX)));
            }
        }
        Ok(Self { channels, messages })
    }

    /// Generates about `count` messages in channels whose sizes follow a power law.
    pub fn synthetic(count: usize) -> Self {
        let channel =
            |number: usize| ChannelId::new(&format!("channel-{number}")).expect("invariant: a valid name");
        let shares: Vec<f64> = (1..=CHANNELS).map(|rank| 1.0 / rank as f64).collect();
        let whole: f64 = shares.iter().sum();
        let mut messages = Vec::new();
        for (number, share) in shares.iter().enumerate() {
            let of_channel = (count as f64 * share / whole).ceil() as usize;
            messages.extend((0..of_channel).map(|message| (number, 1 + (message * 97) % (2 * BYTES))));
        }
        Self {
            channels: (0..CHANNELS).map(channel).collect(),
            messages,
        }
    }

    pub fn channels(&self) -> usize {
        self.channels.len()
    }

    pub fn names(&self) -> &[ChannelId] {
        &self.channels
    }

    pub fn len(&self) -> usize {
        self.messages.len()
    }

    /// Each message's channel and size in bytes.
    pub fn messages(&self) -> impl Iterator<Item = (&ChannelId, usize)> {
        self.messages
            .iter()
            .map(|(channel, bytes)| (&self.channels[*channel], *bytes))
    }

    /// Draws `count` starting positions, uniformly over all messages.
    pub fn draw(&self, rng: &mut StdRng, count: usize) -> Vec<Place> {
        let mut lengths = vec![0; self.channels.len()];
        let mut seqs = Vec::with_capacity(self.messages.len());
        for (channel, _) in &self.messages {
            lengths[*channel] += 1;
            seqs.push(lengths[*channel]);
        }
        let mut place = || {
            let drawn = rng.random_range(0..self.messages.len());
            Place {
                channel: self.channels[self.messages[drawn].0].clone(),
                seq: seqs[drawn],
            }
        };
        (0..count).map(|_| place()).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn a_sample_of_a_trace_keeps_all_its_channels() {
        let dir = tempfile::tempdir().unwrap();
        let mut text = String::from("\u{feff}");
        for n in 0..1_000 {
            let channel = if n == 777 { "rare" } else { "busy" };
            text += &format!(
                "{{\"n\":{n},\"ch\":\"{channel}\",\"u\":\"u\",\"len\":{}}}\r\n\n",
                n % 7
            );
        }
        let (plain, packed) = (dir.path().join("plain"), dir.path().join("packed"));
        std::fs::write(&plain, &text).unwrap();
        let mut gzip = GzEncoder::new(File::create(&packed).unwrap(), Compression::fast());
        gzip.write_all(text.as_bytes()).unwrap();
        gzip.finish().unwrap();
        for path in [&plain, &packed] {
            let corpus = Corpus::of_trace(path, 100).unwrap();
            assert_eq!(corpus.channels(), 2);
            assert!((100..=120).contains(&corpus.len()), "{}", corpus.len());
            let drawn = corpus.draw(&mut StdRng::seed_from_u64(1), 500);
            assert!(drawn.iter().all(|place| place.seq >= 1 && place.seq < 120));
        }
        assert!(Corpus::of_trace(&dir.path().join("none"), 1).is_err());
    }

    #[test]
    fn synthetic_messages_have_the_requested_count_and_all_channels() {
        let corpus = Corpus::synthetic(20_000);
        assert_eq!(corpus.channels(), CHANNELS);
        assert!((20_000..20_100).contains(&corpus.len()));
    }
}
