//! `throng ctl fetch`: downloads and verifies a backup from an S3-compatible store, or from a repository of incremental backups.

use std::path::{Path, PathBuf};

use throng_backup::{Object, TransferError, strip_scheme};
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_server::store_check::Counts;

use super::backup::{create, megabytes, verify_backup};
use crate::repository::Repository;
use crate::s3;

/// The arguments of `throng ctl fetch`.
#[derive(Debug, Clone, clap::Args)]
pub struct FetchArgs {
    /// URL of the backup, or the directory or URL of a repository, as passed to `throng ctl backup`
    #[arg(value_name = "s3://BUCKET/NAME|REPO")]
    place: String,
    /// New local directory for the backup
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// From a repository: the backup, by name or number [default: the latest]
    #[arg(long, value_name = "NAME")]
    backup: Option<String>,
}

/// Downloads the backup into a new directory, and verifies it.
pub async fn run(args: FetchArgs) -> Result<Exit, Failure> {
    s3::refuse_url(
        &args.folder,
        "pass s3://BUCKET/NAME first, then a local directory",
    )?;
    let (source, dir) = (Path::new(&args.place), &args.folder);
    let is_url = strip_scheme(&args.place).is_some();
    let (name, bytes) = if args.backup.is_some() || !is_url || Repository::exists(source).await {
        let repository = Repository::at(source)?;
        let manifest = repository.find(args.backup.as_deref()).await?;
        repository.restore(&manifest, dir).await?;
        (format!(" {}", manifest.name), manifest.bytes())
    } else {
        (String::new(), download(&args.place, dir).await?)
    };
    let contents = verify_backup(dir).await?;
    output::print(format!(
        "downloaded and verified the backup{name} in {} ({} MB)\n  {}",
        dir.display(),
        megabytes(bytes),
        Counts(&contents)
    ));
    Ok(Exit::Holds)
}

/// Downloads a backup that is one object, and returns its size.
async fn download(url: &str, dir: &Path) -> Result<u64, Failure> {
    let object = Object::at(url).map_err(s3::failure)?;
    let failed = |error: std::io::Error| Failure::io("writing the backup", dir, &error);
    let mut writer = create(dir)?;
    let bytes = object.read(&mut |data| writer.write(data)).await;
    let bytes = bytes.map_err(|error| match error {
        TransferError::Local(error) => failed(error),
        TransferError::Store(error) => s3::failure(error),
    })?;
    writer.finish().map_err(|error| match error.kind() {
        std::io::ErrorKind::InvalidData => Failure::new(
            "the downloaded object is not a usable backup",
            url,
            "run the command again; if it fails the same way, use another backup",
        )
        .with_cause(error.to_string()),
        _ => failed(error),
    })?;
    Ok(bytes)
}
