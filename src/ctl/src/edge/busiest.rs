//! The busiest channels of an edge, read from its metrics.

use std::cmp::Reverse;

use serde::Serialize;
use throng_admin::health::Figures;
use throng_protocol::sort;

/// One of the channels with the most deliveries at an edge.
#[derive(Debug, PartialEq, Serialize)]
pub struct BusyChannel {
    app: String,
    group: String,
    channel: String,
    /// Entries in the last second.
    rate: u64,
    /// Subscribers at this edge.
    subscribers: u64,
    /// `direct`, `coalesced` or `notice`.
    mode: String,
}

impl BusyChannel {
    /// The channel's line in the text output.
    pub fn line(&self) -> String {
        let Self {
            app,
            group,
            channel,
            rate,
            subscribers,
            mode,
        } = self;
        let plural = if *subscribers == 1 { "" } else { "s" };
        format!("{app}/{group}/{channel}: {rate} entries/s, {subscribers} subscriber{plural}, {mode}")
    }
}

/// The channels that an edge names, the busiest first; none for an older release.
pub fn busiest(figures: &Figures) -> Vec<BusyChannel> {
    let audiences: Vec<_> = figures
        .series("throng_gateway_busy_channel_subscribers")
        .collect();
    let channel = |(labels, rate): (&str, u64)| {
        let (_, subscribers) = audiences.iter().find(|(other, _)| *other == labels)?;
        Some(BusyChannel {
            app: label(labels, "app")?,
            group: label(labels, "group")?,
            channel: label(labels, "channel")?,
            rate,
            subscribers: *subscribers,
            mode: label(labels, "mode")?,
        })
    };
    let mut channels: Vec<_> = figures
        .series("throng_gateway_busy_channel_rate")
        .filter_map(channel)
        .collect();
    sort::sort_by_key(&mut channels, |channel| {
        Reverse(channel.rate.saturating_mul(channel.subscribers))
    });
    channels
}

/// The value of one label in `a="1",b="2"`. The escapes of Prometheus are a subset of those of JSON.
fn label(mut labels: &str, name: &str) -> Option<String> {
    loop {
        let (key, rest) = labels.split_once('=')?;
        let mut values = serde_json::Deserializer::from_str(rest).into_iter::<String>();
        let value = values.next()?.ok()?;
        if key == name {
            return Some(value);
        }
        labels = rest.get(values.byte_offset()..)?.strip_prefix(',')?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn channels_are_ordered_by_deliveries_and_their_names_are_unescaped() {
        let metrics = r#"
throng_gateway_busy_channel_rate{app="a",group="x\",mode=\"y} 1",channel="\\",mode="direct"} 90
throng_gateway_busy_channel_rate{app="a",group="news",channel="live",mode="notice"} 60
throng_gateway_busy_channel_rate{app="a",group="unterminated} 7
throng_gateway_busy_channel_subscribers{app="a",group="news",channel="live",mode="notice"} 2000
throng_gateway_busy_channel_subscribers{app="a",group="x\",mode=\"y} 1",channel="\\",mode="direct"} 1
throng_gateway_busy_channel_subscribers{app="a",group="unterminated} 7
"#;
        let channels = busiest(&Figures::of(metrics.to_owned()));
        assert_eq!(
            channels.iter().map(BusyChannel::line).collect::<Vec<_>>(),
            [
                "a/news/live: 60 entries/s, 2000 subscribers, notice",
                r#"a/x",mode="y} 1/\: 90 entries/s, 1 subscriber, direct"#
            ]
        );
        assert_eq!(busiest(&Figures::of(String::new())), []);
    }
}
