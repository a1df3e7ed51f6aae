//! The command and the records of the index of names, and the event of a profile.

use throng_protocol::ids::UserNumber;
use throng_state::Command;
use throng_state::command::{IndexNames, ManagementCommand, NamedUser};
use throng_state::record::{
    EventRecord, EventReference, NameBackfillRecord, NameTermRecord, UserTermsRecord,
};

use super::records::{Sample, of};
use crate::support::{NOW, app, user};

const NUMBER: UserNumber = UserNumber(300);

fn progress() -> NameBackfillRecord {
    let through = "key".into();
    NameBackfillRecord { round: 2, through }
}

fn terms() -> Vec<String> {
    vec!["ann lee".to_owned(), "lee".to_owned()]
}

pub fn command() -> Command {
    Command::Management(ManagementCommand::IndexNames(Box::new(IndexNames {
        from: progress(),
        through: Some("last".into()),
        users: vec![NamedUser {
            app: app(),
            user: user(5),
            number: NUMBER,
            display_name: "Ann Lee".to_owned(),
            terms: terms(),
        }],
    })))
}

pub fn records() -> [Sample; 4] {
    let (_, event) = of(EventRecord {
        at_ms: NOW,
        references: vec![EventReference::Profile {
            user: user(5),
            number: NUMBER,
        }],
        attribution: None,
    });
    [
        of(NameTermRecord { user: user(5) }),
        of(UserTermsRecord { terms: terms() }),
        of(progress()),
        ("EventRecord profile".to_owned(), event),
    ]
}
