//! Attachments.

use std::path::Path;

use anyhow::Result;
use serde_json::Value;
use throng_client::{Client, FileId};
use tokio::sync::Notify;

use crate::json::Arguments;

/// Runs `upload` or `download`, and returns the arguments of its progress calls.
pub async fn transfer(client: &Client, request: Arguments<'_>) -> Result<Value> {
    let ((group, channel), path) = (&request.key()?, Path::new(request.text("path")));
    let (mut steps, cancelled) = (Vec::new(), Notify::new());
    let progress = |done: u64, total: u64| {
        steps.extend([done, total]);
        if request.flag("cancel") && done > 0 {
            cancelled.notify_one();
        }
    };
    let run = async {
        if request.text("op") == "upload" {
            let media_type = request.text("media_type");
            let mut file = client.upload(group, channel, path, media_type, progress).await?;
            file.width = request.number("width").unwrap_or(0).try_into()?;
            let message = request.message()?.attach(file);
            client.send_message(group, channel, message).await?;
        } else {
            let (at, id) = (
                request.position("target")?,
                FileId::new(request.text("file").parse()?),
            );
            if request.flag("reported") {
                client
                    .download_reported(group, channel, at, id, path, progress)
                    .await?;
            } else {
                client.download(group, channel, at, id, path, progress).await?;
            }
        }
        anyhow::Ok(())
    };
    tokio::select! {
        biased;
        () = cancelled.notified() => {}
        result = run => result?,
    }
    Ok(steps.into())
}
