//! Parses a process's region, release, certificate expiry and symptoms of failure from its Prometheus metrics.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use throng_protocol::cluster::RecentlyShed;
use throng_transport::CertificateExpiry;

#[doc(hidden)]
pub use crate::compat::process_info::*;
use crate::datetime;

/// How long before expiry a manually renewed certificate is reported.
const EXPIRY_WARNING_S: u64 = 14 * 24 * 3_600;

/// The facts that a process reports about itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProcessInfo {
    /// Whether its metrics were fetched.
    pub heard: bool,
    /// The name of an edge, such as `edge-1`, which has its id.
    pub edge: Option<String>,
    /// The configured region.
    pub region: Option<String>,
    /// The release version.
    pub version: Option<String>,
    /// The commit that it was built from; none before release 0.2.0.
    pub commit: Option<String>,
    /// The newest wire version that it supports; none for the first release, which does not report it.
    pub wire: Option<u16>,
    /// The cluster version, as last seen by this process.
    pub level: Option<u16>,
    pub certificates: Vec<Certificate>,
    #[doc(hidden)]
    pub recently_shed: Vec<RecentlyShed>,
    #[doc(hidden)]
    pub symptoms: Vec<Symptom>,
    /// The share of its memory map that a core node's LMDB file takes.
    #[doc(hidden)]
    pub map_used_percent: Option<u8>,
    /// How long removed text has stayed in a core node's segments beyond its deadline.
    #[doc(hidden)]
    pub purge_overdue: Duration,
}

/// A partial failure that a process observes now.
#[derive(Debug, Clone, PartialEq, Eq)]
#[doc(hidden)]
pub enum Symptom {
    /// A sustained loss of the packets sent to an edge or a core node.
    PacketLoss {
        peer: String,
        percent: u8,
    },
    /// Sustained drops at its own sockets: their number in the last 10 s.
    UdpDrops(u64),
    /// The edge reaches a core node only through another one.
    Relayed {
        core: String,
        via: String,
    },
    HookFailing {
        app: String,
    },
    FileStoreFailing,
    FileStoreUnsafe,
    SearchEngineFailing,
}

/// A certificate in use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    /// Its purpose, in one word.
    pub what: String,
    /// The expiry time, Unix seconds.
    pub ends_s: u64,
    /// Whether the process renews it automatically, as with development certificates.
    pub renews_itself: bool,
}

impl ProcessInfo {
    /// Parses the Prometheus text format.
    pub fn read(metrics: &str) -> Self {
        let series: Vec<Series<'_>> = metrics.lines().filter_map(series).collect();
        let with_suffix =
            |suffix: &'static str| series.iter().filter(move |series| series.name.ends_with(suffix));
        let label = |name| with_suffix("_info").find_map(|info| info.labels.get(name).cloned());
        let level = with_suffix("throng_level").find_map(|level| level.value.parse().ok());
        let certificate = |series: &Series<'_>| {
            Some(Certificate {
                what: series.labels.get("certificate")?.clone(),
                // The value is whole seconds, but may be written as a float, such as 1.8e9.
                ends_s: series.value.parse::<f64>().ok()? as u64,
                renews_itself: series
                    .labels
                    .get("renews")
                    .is_some_and(|renewer| renewer == "itself"),
            })
        };
        let shed = |series: &Series<'_>| {
            let label = |name: &str| series.labels.get(name).cloned();
            Some(RecentlyShed {
                queue: label("queue")?,
                target: label("target")?,
                app: label("app")?,
                count: series.value.parse().ok()?,
            })
        };
        let number = |name| with_suffix(name).find_map(|series| series.value.parse::<u64>().ok());
        let map = number("throng_core_store_map_used_bytes").zip(number("throng_core_store_size_max_bytes"));
        Self {
            heard: true,
            edge: label("edge"),
            region: label("region").filter(|region| !region.is_empty()),
            version: label("version"),
            commit: label("commit"),
            wire: label("wire").and_then(|wire| wire.parse().ok()),
            // An edge reports 0 until it has learned the level.
            level: level.filter(|level| *level > 0),
            certificates: with_suffix("_certificate_end_timestamp_seconds")
                .filter_map(certificate)
                .collect(),
            recently_shed: with_suffix("_recently_shed_requests").filter_map(shed).collect(),
            symptoms: series.iter().filter_map(symptom).collect(),
            map_used_percent: map
                .and_then(|(used, max)| used.saturating_mul(100).checked_div(max)?.try_into().ok()),
            purge_overdue: Duration::from_secs(
                number("throng_core_segment_purge_overdue_seconds").unwrap_or(0),
            ),
        }
    }
}

fn symptom(series: &Series<'_>) -> Option<Symptom> {
    let value = series.value.parse::<f64>().ok().filter(|value| *value > 0.0)?;
    let label = |name: &str| series.labels.get(name).cloned();
    Some(match series.name {
        "throng_peer_packet_loss_ratio" => Symptom::PacketLoss {
            peer: label("peer")?,
            percent: (100.0 * value) as u8,
        },
        "throng_udp_recently_dropped_datagrams" => Symptom::UdpDrops(value as u64),
        "throng_gateway_core_relayed" => Symptom::Relayed {
            core: label("core")?,
            via: label("via")?,
        },
        "throng_core_hook_failing" => Symptom::HookFailing { app: label("app")? },
        "throng_core_file_store_failing" => Symptom::FileStoreFailing,
        "throng_core_file_store_unsafe" => Symptom::FileStoreUnsafe,
        "throng_core_search_engine_failing" => Symptom::SearchEngineFailing,
        _ => return None,
    })
}

impl Certificate {
    /// A warning with the fix, if the certificate needs manual renewal soon.
    pub fn problem(&self, now_s: u64) -> Option<String> {
        if self.renews_itself || self.ends_s >= now_s.saturating_add(EXPIRY_WARNING_S) {
            return None;
        }
        let expiry = match self.ends_s.checked_sub(now_s) {
            None => "has expired".to_owned(),
            Some(left) => format!(
                "expires in {}",
                datetime::format_duration(Duration::from_secs(left))
            ),
        };
        let subject = &self.what;
        Some(format!("its certificate `{subject}` {expiry}: replace its files"))
    }
}

impl From<&CertificateExpiry> for Certificate {
    fn from(lifetime: &CertificateExpiry) -> Self {
        Self {
            what: lifetime.purpose.to_owned(),
            ends_s: lifetime.ends_s,
            renews_itself: lifetime.renews_itself,
        }
    }
}

/// The current time in Unix seconds.
pub fn now_s() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.map_or(0, |now| now.as_secs())
}

/// One line of a metric.
struct Series<'a> {
    name: &'a str,
    labels: BTreeMap<String, String>,
    value: &'a str,
}

fn series(line: &str) -> Option<Series<'_>> {
    let name = line.split(['{', ' ']).next()?;
    if name.is_empty() || name == "#" {
        return None;
    }
    let mut rest = &line[name.len()..];
    let mut labels = BTreeMap::new();
    if let Some(label_text) = rest.strip_prefix('{') {
        rest = label_text;
        while !rest.starts_with('}') {
            let (label, after) = rest.trim_start_matches(',').split_once("=\"")?;
            let (value, after) = unquote(after)?;
            labels.insert(label.to_owned(), value);
            rest = after;
        }
        rest = &rest[1..];
    }
    let value = rest.split_whitespace().next()?;
    Some(Series { name, labels, value })
}

/// Unescapes a label value up to its closing quote. Also returns the text after the quote.
fn unquote(text: &str) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut characters = text.char_indices();
    while let Some((at, character)) = characters.next() {
        match character {
            '"' => return Some((value, &text[at + 1..])),
            '\\' => value.push(match characters.next()?.1 {
                'n' => '\n',
                other => other,
            }),
            other => value.push(other),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const METRICS: &str = "# HELP throng_gateway_info Which edge this is.\n\
        # TYPE throng_gateway_info gauge\n\
        throng_gateway_info{edge=\"edge-1\",region=\"a \\\"b\\\", {c}\",version=\"0.1.0\"} 1\n\
        throng_build_info{version=\"0.1.0\",wire=\"9\"} 1\n\
        throng_level 2\n\
        throng_gateway_connections 7\n\
        throng_gateway_certificate_end_timestamp_seconds{certificate=\"clients\",renews=\"by hand\"} 1800000000\n\
        throng_gateway_certificate_end_timestamp_seconds{certificate=\"cluster\",renews=\"itself\"} 1800000000.0\n\
        # EOF\n";

    #[test]
    fn region_and_certificates_are_parsed_despite_escapes_in_labels() {
        let info = ProcessInfo::read(METRICS);
        assert_eq!(info.region.as_deref(), Some("a \"b\", {c}"));
        assert_eq!(
            (info.version.as_deref(), info.wire, info.level),
            (Some("0.1.0"), Some(9), Some(2))
        );
        let certificates = info.certificates.iter();
        let certificates: Vec<_> = certificates
            .map(|cert| (&*cert.what, cert.ends_s, cert.renews_itself))
            .collect();
        assert_eq!(
            certificates,
            [
                ("clients", 1_800_000_000, false),
                ("cluster", 1_800_000_000, true)
            ]
        );
        let unnamed =
            ProcessInfo::read("throng_core_info{core=\"core-1\",region=\"\"} 1\nbroken{a=\"b\n{} \n");
        let empty = ProcessInfo {
            heard: true,
            ..ProcessInfo::default()
        };
        assert_eq!(unnamed, empty);
    }

    #[test]
    fn a_certificate_is_reported_two_weeks_before_it_expires() {
        let info = ProcessInfo::read(METRICS);
        let warnings = |days_left: i64| {
            let now_s = 1_800_000_000_u64.saturating_add_signed(-days_left * 24 * 3_600);
            let problems = info.certificates.iter();
            problems
                .filter_map(|certificate| certificate.problem(now_s))
                .collect::<Vec<_>>()
        };
        assert_eq!(warnings(14), Vec::<String>::new());
        let soon = warnings(13);
        assert_eq!(soon.len(), 1, "the other renews itself");
        assert!(
            soon[0].starts_with("its certificate `clients` expires in 13 days: "),
            "{soon:?}"
        );
        assert!(warnings(1)[0].contains("expires in 1 day: "));
        assert!(warnings(-1)[0].contains("has expired"));
    }
}
