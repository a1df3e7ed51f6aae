//! Gives the users of a history file other names, by `--user-map` and `--user-prefix`.

use std::collections::BTreeMap;
use std::path::Path;

use throng_output::failure::Failure;
use throng_output::text;
use throng_protocol::cluster::ERASED_NAME;
use throng_protocol::ids::UserId;

use super::format::Line;
use crate::bulk::layout::guess_delimiter;

#[derive(Debug, Default)]
pub struct Renames {
    map: BTreeMap<UserId, UserId>,
    /// For the names that the map lacks.
    prefix: String,
}

impl Renames {
    pub fn new(map: Option<&Path>, prefix: Option<&str>) -> Result<Self, Failure> {
        let mut renames = Self {
            map: BTreeMap::new(),
            prefix: prefix.unwrap_or_default().to_owned(),
        };
        if let Some(path) = map {
            let next = "write one row per user, with the name in the file and the name in throng, as in alex,alex.north";
            let csv = text::read("reading the user map", path)?;
            let parsed = renames.parse(&csv);
            parsed.map_err(|problem| Failure::usage(problem, path.display().to_string(), next))?;
        }
        Ok(renames)
    }

    fn parse(&mut self, csv: &str) -> Result<(), String> {
        let mut reader = csv::ReaderBuilder::new();
        reader.delimiter(guess_delimiter(csv.as_bytes()));
        reader.has_headers(false).flexible(true).trim(csv::Trim::All);
        for row in reader.from_reader(csv.as_bytes()).into_records() {
            let row = row.map_err(|error| error.to_string())?;
            let line = row.position().map_or(0, csv::Position::line);
            let name = |name: &str| UserId::new(name).map_err(|error| format!("line {line}: {error}"));
            let is_first = self.map.is_empty();
            match Vec::from_iter(row.iter().filter(|cell| !cell.is_empty()))[..] {
                [] => {}
                // A title, or the headings.
                [_] if is_first && line == 1 => {}
                [old, new]
                    if is_first && old.eq_ignore_ascii_case("old") && new.eq_ignore_ascii_case("new") => {}
                [old, new] if new != ERASED_NAME => {
                    let new = name(new)?;
                    if self
                        .map
                        .insert(name(old)?, new.clone())
                        .is_some_and(|other| other != new)
                    {
                        return Err(format!("line {line} gives {old} a second name"));
                    }
                }
                _ => return Err(format!("line {line} does not have two names")),
            }
        }
        match self.map.is_empty() {
            true => Err("the map has no row with two names".to_owned()),
            false => Ok(()),
        }
    }

    pub fn apply_all(&self, line: &mut Line) -> Result<(), String> {
        if self.map.is_empty() && self.prefix.is_empty() {
            return Ok(());
        }
        if let Line::Message(message) = line {
            message
                .mentions
                .users
                .iter_mut()
                .try_for_each(|user| self.apply(user))?;
        }
        line.users().into_iter().try_for_each(|user| self.apply(user))
    }

    pub fn apply(&self, user: &mut UserId) -> Result<(), String> {
        if let Some(new) = self.map.get(user) {
            user.clone_from(new);
        } else if !self.prefix.is_empty() && user.as_str() != ERASED_NAME {
            let prefixed = UserId::new(&format!("{}{user}", self.prefix));
            *user = prefixed.map_err(|error| format!("{user} with the prefix: {error}"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_map_is_read_as_spreadsheets_save_it_and_the_prefix_covers_the_rest() {
        for csv in [
            "alex,sam",
            "Names;\r\nOld;New\r\n;\r\n alex ;sam;\r\n",
            "\"alex\"\tsam\n\nalex\tsam",
        ] {
            let mut renames = Renames::new(None, Some("n.")).unwrap();
            renames.parse(csv).unwrap();
            let mut users = ["alex", "old", ERASED_NAME].map(|name| UserId::new(name).unwrap());
            users.iter_mut().for_each(|user| renames.apply(user).unwrap());
            assert_eq!(
                users.each_ref().map(UserId::as_str),
                ["sam", "n.old", ERASED_NAME]
            );
        }
        for (csv, problem) in [("a,b\nc", "line 2"), ("a,b\na,c", "second name"), ("a", "no row")] {
            assert!(
                Renames::default().parse(csv).unwrap_err().contains(problem),
                "{csv}"
            );
        }
    }
}
