//! The owner record of a data directory: cluster, node and CA.
//!
//! A node that started on the store of another cluster or node would replicate entries and votes that never existed in its own. So
//! the directory records its owner, and a node refuses one that is not its own.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use throng_admin::cluster_file::write_private;
use throng_core::STORE_DIR;
use throng_output::collect::CollectTree as _;
use throng_output::failure::Failure;
use throng_output::owned_dir;
use throng_protocol::hex;

use super::repair::CORRUPT_STORE;
use crate::config::{CoreFile, parse_plain};
use crate::search;

pub const OWNER_FILE: &str = "belongs-to.json";

/// The configuration file that `up` writes into the data directory.
const CONFIGURATION: &str = "config.toml";

/// The entries that a data directory's `.gitignore` lists if the directory has other entries too.
const DATA_DIR_ENTRIES: &[&str] = &[
    STORE_DIR,
    search::INDEX_DIR,
    CORRUPT_STORE,
    OWNER_FILE,
    "belongs-to.tmp",
    CONFIGURATION,
];

/// The owner of a data directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    cluster: String,
    node: u64,
    /// The configured path of the cluster's CA. Symbolic links are not resolved, because their target changes when the CA is rotated.
    ca: PathBuf,
    /// The SHA-256 of each certificate in the CA file.
    ca_certificates: BTreeSet<String>,
}

impl Owner {
    /// The owner that a configuration describes.
    pub fn from_config(file: &CoreFile) -> Self {
        let development = || file.tls.development_ca.as_ref().map(|dir| dir.join("ca.pem"));
        let ca = file.tls.ca.clone().or_else(development).unwrap_or_default();
        Self::new(&file.cluster, file.id, &ca)
    }

    /// The owner of another node's directory in the same cluster.
    pub fn for_node(self, node: u64) -> Self {
        Self { node, ..self }
    }

    fn new(cluster: &str, node: u64, ca: &Path) -> Self {
        Self {
            cluster: cluster.to_owned(),
            node,
            // Not canonicalized: symbolic links must stay unresolved, and a development CA may not have been generated yet.
            ca: std::path::absolute(ca).unwrap_or_else(|_| ca.to_owned()),
            // An unreadable file is reported later, when TLS loads it.
            ca_certificates: fs::read_to_string(ca)
                .map_or_else(|_| BTreeSet::new(), |pem| certificates(&pem)),
        }
    }

    /// Refuses a directory with the data of another cluster or node. One without an owner record is accepted.
    pub fn check(&self, data: &Path) -> Result<(), Failure> {
        let Some(recorded) = read(data)? else {
            return Ok(());
        };
        let owner_file = data.join(OWNER_FILE);
        let refused = |message, next: String| {
            Err(Failure::usage(
                message,
                data.display().to_string(),
                next + "; nothing was changed",
            ))
        };
        if recorded.cluster != self.cluster {
            return refused(
                format!(
                    "this directory has the data of cluster `{}`, but this node belongs to cluster `{}`",
                    recorded.cluster, self.cluster
                ),
                format!(
                    "write cluster = \"{}\", or correct `data`, if it is the directory of another cluster; if the cluster \
                     was renamed, remove {}",
                    recorded.cluster,
                    owner_file.display()
                ),
            );
        }
        if recorded.node != self.node {
            return refused(
                format!(
                    "this directory has the data of core node {}, but this is node {}",
                    recorded.node, self.node
                ),
                format!(
                    "start it with --id {0}; or write {{id}} into `data`, so that each node has its own directory, and move \
                     this one to the new path of node {0} before that node starts",
                    recorded.node
                ),
            );
        }
        // A new CA at the same path counts as a rotation of the old one.
        let is_same = is_same_file(&recorded.ca, &self.ca)
            || recorded.ca_certificates.is_empty()
            || !recorded.ca_certificates.is_disjoint(&self.ca_certificates);
        if !is_same {
            return refused(
                format!(
                    "this directory has the data of a cluster with another CA: {}, not {}",
                    recorded.ca.display(),
                    self.ca.display()
                ),
                format!(
                    "configure that CA, or correct `data`, if it is the directory of another cluster; if the cluster has a new CA, \
                     remove {}",
                    owner_file.display()
                ),
            );
        }
        Ok(())
    }

    /// Writes the owner record and a `.gitignore`. The caller must hold the lock of the store.
    pub fn claim(&self, data: &Path) -> Result<(), Failure> {
        owned_dir::write_gitignore(data, DATA_DIR_ENTRIES);
        if read_owner_file(data)?.as_ref() == Some(self) {
            return Ok(());
        }
        let path = data.join(OWNER_FILE);
        let text = serde_json::to_vec_pretty(self).unwrap_or_default();
        write_private(&path, &text).map_err(|error| Failure::io("writing", &path, &error))
    }
}

/// Whether two paths are equal, or resolve to the same file.
fn is_same_file(left: &Path, other: &Path) -> bool {
    let canonical = |path: &Path| path.canonicalize().ok();
    left == other || canonical(left).is_some_and(|left| Some(left) == canonical(other))
}

/// The recorded owner of a data directory, if there is one.
fn read(data: &Path) -> Result<Option<Owner>, Failure> {
    if let Some(owner) = read_owner_file(data)? {
        return Ok(Some(owner));
    }
    // An older `up` wrote no owner record, but left the node's configuration beside the store.
    let text = fs::read_to_string(data.join(CONFIGURATION)).ok();
    let file = text.filter(|_| data.join(STORE_DIR).exists());
    let file: Option<CoreFile> = file.and_then(|text| parse_plain(&text));
    Ok(file.as_ref().map(Owner::from_config))
}

fn read_owner_file(data: &Path) -> Result<Option<Owner>, Failure> {
    let path = data.join(OWNER_FILE);
    match fs::read(&path) {
        // A corrupt record counts as missing, and is rewritten.
        Ok(text) => Ok(serde_json::from_slice(&text).ok()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Failure::io("reading", &path, &error)),
    }
}

/// The fingerprints of the certificates in a PEM file. They ignore whitespace and any text between the certificates.
fn certificates(pem: &str) -> BTreeSet<String> {
    let blocks = pem.split("-----BEGIN CERTIFICATE-----").skip(1);
    let bodies = blocks.filter_map(|block| block.split("-----END").next());
    let hash = |body: &str| {
        let body: String = body.split_whitespace().collect();
        hex::encode(&Sha256::digest(body))
    };
    bodies.map(hash).collect_tree()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes a fake CA file with one PEM block per body.
    fn ca(dir: &Path, name: &str, bodies: &[&str]) -> PathBuf {
        let block = |body| format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n");
        let path = dir.join(name);
        fs::write(&path, bodies.iter().map(block).collect::<String>()).expect("written");
        path
    }

    #[test]
    fn a_directory_of_another_cluster_node_or_ca_is_refused_with_a_remedy() {
        let dir = tempfile::tempdir().expect("a folder");
        let own = ca(dir.path(), "a.pem", &["AA"]);
        let others = ca(dir.path(), "b.pem", &["BB"]);
        let owner = |cluster, node, ca: &Path| Owner::new(cluster, node, ca);
        let data = dir.path().join("core-1");
        fs::create_dir(&data).expect("made");
        let me = owner("one", 1, &own);
        assert_eq!(me.check(&data), Ok(()), "no owner is recorded");
        me.claim(&data).expect("written");
        assert_eq!(me.check(&data), Ok(()));
        assert_eq!(fs::read_to_string(data.join(".gitignore")).expect("there"), "*\n");
        for (other, message, next) in [
            (owner("two", 1, &own), "cluster `one`", "cluster = \"one\""),
            (owner("one", 2, &own), "core node 1", "--id 1"),
            (owner("one", 1, &others), "another CA", "a.pem"),
        ] {
            let refused = other.check(&data).expect_err("refused");
            assert!(refused.what.contains(message), "{refused}");
            assert!(format!("{refused}").contains(next), "{refused}");
            // The error must not suggest another directory: a voter with an empty store would forget the entries that it has acknowledged.
            assert!(!format!("{refused}").contains("another directory"), "{refused}");
        }
    }

    #[test]
    fn a_ca_may_be_rotated_in_place_or_through_a_bundle_of_both() {
        let dir = tempfile::tempdir().expect("a folder");
        let data = dir.path().join("core-1");
        fs::create_dir(&data).expect("made");
        let now = |name: &str, bodies: &[&str]| Owner::new("one", 1, &ca(dir.path(), name, bodies));
        now("ca.pem", &["AA"]).claim(&data).expect("written");
        for next in [
            now("ca.pem", &["BB"]),
            now("both.pem", &["B\nB", "CC"]),
            now("new.pem", &["CC"]),
        ] {
            assert_eq!(next.check(&data), Ok(()));
            next.claim(&data).expect("written");
        }
        assert!(now("old.pem", &["AA"]).check(&data).is_err());
    }

    /// Kubernetes mounts secrets this way: a symbolic link points to the latest version.
    #[test]
    fn a_ca_may_be_replaced_behind_a_link() {
        use std::os::unix::fs::symlink;
        let dir = tempfile::tempdir().expect("a folder");
        let data = dir.path().join("core-1");
        let link = dir.path().join("ca.pem");
        fs::create_dir(&data).expect("made");
        symlink(ca(dir.path(), "first", &["AA"]), &link).expect("linked");
        Owner::new("one", 1, &link).claim(&data).expect("written");
        let alias = dir.path().join("core-1/../ca.pem");
        fs::remove_file(&link).expect("removed");
        symlink(ca(dir.path(), "second", &["BB"]), &link).expect("linked");
        for name in [&link, &alias] {
            assert_eq!(Owner::new("one", 1, name).check(&data), Ok(()));
        }
        let third_ca = ca(dir.path(), "third", &["CC"]);
        assert!(Owner::new("one", 1, &third_ca).check(&data).is_err());
    }

    #[test]
    fn a_store_of_an_older_up_takes_its_owner_from_the_configuration() {
        let dir = tempfile::tempdir().expect("a folder");
        fs::create_dir(dir.path().join("store")).expect("made");
        let text = "id = 3\ncluster = \"throng\"\ndata = \"gone\"\nnodes = []\n[tls]\ndevelopment_ca = \"gone/tls\"\n";
        fs::write(dir.path().join(CONFIGURATION), text).expect("written");
        let own = ca(dir.path(), "ca.pem", &["AA"]);
        assert_eq!(Owner::new("throng", 3, &own).check(dir.path()), Ok(()));
        assert!(Owner::new("throng", 2, &own).check(dir.path()).is_err());
        assert!(Owner::new("other", 3, &own).check(dir.path()).is_err());
    }
}
