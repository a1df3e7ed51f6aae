//! `throng ctl api-key`: manages the Server API keys of an app.

use std::path::Path;

use clap::Subcommand;
use serde_json::json;
use throng_admin::api_key;
use throng_admin::cluster_file::ClusterFile;
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_protocol::cluster::{ApiKey, AppChange, AppOutcome};
use throng_protocol::limits::NAME_BYTES_MAX;
use throng_server_api::Key;
use throng_server_api::staff::Role;

use super::app::{KeyArgs, Target, report, require_stdout};

/// Server API key management. To rotate a key, add a new one, deploy it to the back end, and remove the old one.
#[derive(Debug, Clone, Subcommand)]
pub enum ApiKeyCommand {
    /// Create a key and print it; it is shown only once
    Add {
        #[command(flatten)]
        args: KeyArgs,
        /// Key id, unique within the app: letters, digits, - and _
        id: String,
        /// Also replace the key in cluster.json, which `ctl api`, `kick` and `mute` use
        #[arg(long)]
        save: bool,
        /// Limit the key to a role: viewer, moderator or admin. Without it, the key has all rights
        #[arg(long, conflicts_with = "save")]
        role: Option<Role>,
    },
    /// Revoke a key; takes effect within moments
    Remove {
        #[command(flatten)]
        args: KeyArgs,
        /// Key id
        id: String,
    },
    /// List the key ids, with their roles
    List {
        #[command(flatten)]
        args: KeyArgs,
    },
}

pub async fn run(command: ApiKeyCommand) -> Result<Exit, Failure> {
    match command {
        ApiKeyCommand::Add { args, id, save, role } => {
            add(&args.of.connect().await?, &id, role, save, args.json).await?;
        }
        ApiKeyCommand::Remove { args, id } => remove(&args.of.connect().await?, &id, args.json).await?,
        ApiKeyCommand::List { args } => list(&args.of.connect().await?, args.json).await?,
    }
    Ok(Exit::Holds)
}

async fn list(target: &Target, as_json: bool) -> Result<(), Failure> {
    let keys = keys(target).await?;
    if as_json {
        let rows = keys.iter().map(|key| match key.role() {
            Some(role) => json!({ "kid": key.id(), "role": role }),
            None => json!({ "kid": key.id() }),
        });
        output::print(json!({ "app": target.app, "keys": rows.collect::<Vec<_>>() }));
    } else {
        for key in &keys {
            output::print(
                key.role()
                    .map_or_else(|| key.id().to_owned(), |role| format!("{} {role}", key.id())),
            );
        }
    }
    Ok(())
}

async fn keys(target: &Target) -> Result<Vec<ApiKey>, Failure> {
    target.token_keys().await?;
    target.admin.api_keys(&target.app).await
}

async fn add(
    target: &Target,
    id: &str,
    role: Option<Role>,
    save: bool,
    as_json: bool,
) -> Result<(), Failure> {
    // No dots: they separate the parts of an API key.
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    if !(1..=NAME_BYTES_MAX).contains(&id.len()) || !id.bytes().all(is_allowed) {
        return Err(Failure::usage(
            format!("the id of an API key has 1 to {NAME_BYTES_MAX} letters, digits, - and _"),
            "the id",
            "choose another",
        ));
    }
    if save && !target.is_app_of_file() {
        return Err(Failure::usage(
            format!("cluster.json is for the app {:?}", target.file.app_id),
            "--save",
            "omit --save, or write a file for the other app with `throng ctl adopt --app`",
        ));
    }
    if keys(target).await?.iter().any(|known| known.id() == id) {
        return Err(Failure::usage(
            format!("the app already has a key {id:?}"),
            "the id",
            "choose another id, or remove that key first",
        ));
    }
    if !save {
        require_stdout()?;
    }
    let kid = role.map_or_else(|| id.to_owned(), |role| format!("{id}~{role}"));
    let key = api_key::generate(&target.app, &kid)?;
    target.admin.add_api_key(&target.app, key.to_record()).await?;
    let json = json!({ "app": target.app, "kid": id, "key": key.reveal(), "changed": true });
    report(as_json, &json, &key.reveal());
    match output::check_stdout() {
        _ if save => store(&target.dir, &key),
        Ok(()) => Ok(()),
        Err(failure) => Err(roll_back(target, id, &failure).await),
    }
}

fn store(dir: &Path, key: &Key) -> Result<(), Failure> {
    let stored = ClusterFile::update(dir, |file| file.api_key = Some(key.reveal()));
    stored
        .map(drop)
        .map_err(|failure| failure.with_cause("the key was created and printed, but not saved"))
}

async fn remove(target: &Target, id: &str, as_json: bool) -> Result<(), Failure> {
    let change = AppChange::RemoveApiKey { kid: id.to_owned() };
    let mut outcome = target.admin.change_app(&target.app, change).await?;
    if outcome == AppOutcome::NeedsUpgrade {
        // Older cluster versions remove keys too, but do not remember their ids.
        outcome = AppOutcome::UnknownKey;
        if keys(target).await?.iter().any(|known| known.id() == id) {
            target.admin.remove_api_key(&target.app, id).await?;
            outcome = AppOutcome::Changed;
        }
    }
    let text = match outcome {
        AppOutcome::Changed => format!("removed the key {id:?}"),
        AppOutcome::Unchanged => format!("the key {id:?} is already removed; nothing was changed"),
        AppOutcome::UnknownKey => {
            return Err(Failure::usage(
                format!("the app has no key {id:?}"),
                "the id",
                "`throng ctl api-key list` lists the keys",
            ));
        }
        other => return Err(target.refusal(other)),
    };
    let json = json!({ "app": target.app, "kid": id, "changed": outcome == AppOutcome::Changed });
    report(as_json, &json, &text);
    let saved_key = target.file.api_key.as_deref().and_then(Key::parse);
    if target.is_app_of_file() && saved_key.is_some_and(|key| key.to_record().id() == id) {
        output::note(
            "cluster.json has this key, and `ctl api`, `kick` and `mute` need a new one: run `throng ctl api-key add --cluster DIR \
             --save ID`",
        );
    }
    Ok(())
}

/// Removes a key whose secret nobody has seen.
async fn roll_back(target: &Target, id: &str, failure: &Failure) -> Failure {
    let reason = &failure.what;
    match target.admin.remove_api_key(&target.app, id).await {
        Ok(()) => Failure::new(
            format!("the key could not be printed, so it was removed: {reason}"),
            &failure.place,
            "redirect the output to a writable destination, and add the key again",
        ),
        Err(error) => Failure::new(
            format!(
                "the key could not be printed ({reason}) or removed: {}",
                error.what
            ),
            &failure.place,
            format!(
                "its secret is lost: run `throng ctl api-key remove --cluster DIR {id}`, and add it again"
            ),
        ),
    }
}
