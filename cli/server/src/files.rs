//! The store of attachments that the table `[files]` names.

use std::sync::Arc;

use throng_core::CoreNode;
pub use throng_core::FileSettings;
use throng_files::{Error, ErrorKind, Store, Variables};
use throng_output::failure::{Exit, Failure};

/// Configures the store, if there is one. Sends no request and creates no file.
pub fn open(settings: &FileSettings) -> Result<Option<Store>, Failure> {
    let endpoint = settings.public_endpoint.as_deref();
    let store = match (&settings.url, &settings.directory) {
        (Some(url), _) => Store::s3(url, endpoint, Variables(&|name| std::env::var(name).ok())),
        (None, Some(path)) => Store::directory(path, endpoint.unwrap_or_default()),
        (None, None) => return Ok(None),
    };
    store.map(Some).map_err(failure)
}

/// Gives a node its store, whose test writes objects. Returns the origin of its URLs, which is empty without a store.
pub(crate) fn attach(node: &CoreNode, store: Option<Store>, settings: &FileSettings) -> String {
    let Some(store) = store else { return String::new() };
    if !settings.read_only {
        store.start_detection();
    }
    let origin = store.origin();
    node.host_files(Arc::new(store));
    origin
}

/// Converts an error of the object store into a command failure.
pub fn failure(error: Error) -> Failure {
    Failure {
        what: error.what,
        place: error.place,
        why: error.why,
        next: error.next,
        exit: match error.kind {
            ErrorKind::Usage => Exit::Usage,
            ErrorKind::Failed => Exit::CouldNotRun,
        },
    }
}
