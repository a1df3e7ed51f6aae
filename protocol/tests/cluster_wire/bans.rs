//! Samples of the requests and replies about bans.

use throng_protocol::cluster::bans::{BanInfo, BanPage, BanReply, BanRequest, BanUsers};
use throng_protocol::cluster::sanctions::Note;

use super::sample::Samples;
use super::values::*;

pub fn add(samples: &mut Samples) {
    let mut requests = Vec::new();
    // Older wires drop a member's note, and lack the app's.
    for (by, note) in [(Some(OTHER), note()), (None, Note::default()), (None, note())] {
        let (number, after, limit) = (NUMBER, NUMBER, 10);
        let ban = BanUsers {
            users: vec![(user(), number)],
            by,
            until_ms: NOW_MS,
            delete_messages_s: 600,
            is_bulk: true,
            joined_after_ms: Some(NOW_MS - 1),
            is_locked: by.is_none() && !note.is_empty(),
            note: note.clone(),
        };
        requests.extend([
            BanRequest::Ban(ban),
            BanRequest::Unban { number, by, note },
            BanRequest::List { after, limit, by },
        ]);
    }
    samples.requests(requests, |request| request.for_group(&app(), &group()));
    let page = BanPage {
        bans: vec![BanInfo {
            user: user(),
            number: NUMBER,
            until_ms: NOW_MS,
            attribution: Some(attribution()),
            is_locked: true,
        }],
        next: Some(OTHER),
    };
    let replies = vec![
        BanReply::Lifted { existed: true },
        BanReply::Page(page),
        BanReply::Joined { joined: 2, banned: 1 },
    ];
    samples.answers(replies, |reply| Ok(reply.into()));
}

pub fn unban() -> Box<BanRequest> {
    let (number, by) = (NUMBER, Some(OTHER));
    Box::new(BanRequest::Unban {
        number,
        by,
        note: Note::default(),
    })
}
