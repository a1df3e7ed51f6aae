//! `throng ctl user`: a user's presence, by edge.

use std::path::PathBuf;

use serde::Serialize;
use throng_protocol::cluster::OnlineAt;

use crate::cli::admin::Admin;
use crate::cli::cluster_file::ClusterFile;
use crate::cli::failure::{Exit, Failure};
use crate::cli::tell;

/// The arguments of `throng ctl user`.
#[derive(Debug, Clone, clap::Args)]
pub struct UserArgs {
    /// Directory that contains cluster.json
    #[arg(long, value_name = "DIR")]
    cluster: PathBuf,
    /// User name, as in tokens; put -- before a name that begins with -
    name: String,
    /// Print the result as one JSON object
    #[arg(long)]
    json: bool,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct User {
    user: String,
    online: bool,
    edges: Vec<EdgeLine>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct EdgeLine {
    id: String,
    /// None if it has none, or is of a version that does not say it.
    region: Option<String>,
    /// Where clients reach it; none where nobody knows.
    address: Option<String>,
}

/// Shows it.
pub async fn run(args: UserArgs) -> Result<Exit, Failure> {
    let file = ClusterFile::read(&args.cluster)?;
    let admin = Admin::connect(&file).await?;
    let Some(edges) = admin.edges_of(&file.app_id, &args.name).await? else {
        return Err(Failure::usage(
            format!("the app {:?} has no user {:?}", file.app_id, args.name),
            "the name",
            "check the spelling and case; a user exists once an edge has accepted their token",
        ));
    };
    let user = User {
        user: args.name,
        online: !edges.is_empty(),
        edges: edges.into_iter().map(|edge| line(edge, &file)).collect(),
    };
    if args.json {
        tell::say(serde_json::to_string(&user).unwrap_or_default());
    } else {
        tell::say(text(&user));
    }
    Ok(Exit::Holds)
}

fn line(at: OnlineAt, file: &ClusterFile) -> EdgeLine {
    let id = format!("edge-{}", at.edge);
    let known = file.nodes.iter().find(|node| node.id == id);
    let place = at.place.unwrap_or_default();
    let address = place.address.or_else(|| known.map(|node| node.addr.to_string()));
    EdgeLine {
        id,
        region: place.region.map(String::from),
        address,
    }
}

fn text(user: &User) -> String {
    // In quotes, where nothing that is in a name is taken for what is said of it.
    let name = format!("{:?}", user.user);
    let mut lines = vec![match user.edges.len() {
        0 => format!("{name} is not online"),
        1 => format!("{name} is online at 1 edge"),
        edges => format!("{name} is online at {edges} edges"),
    }];
    for EdgeLine { id, region, address } in &user.edges {
        let address = address.as_deref().unwrap_or("address unknown");
        let region = region
            .as_ref()
            .map_or_else(String::new, |region| format!(" in {region:?}"));
        lines.push(format!("{id:<8} {address}{region}"));
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(name: &str, edges: Vec<EdgeLine>) -> User {
        User {
            user: name.to_owned(),
            online: !edges.is_empty(),
            edges,
        }
    }

    #[test]
    fn each_edge_has_a_line_and_no_name_writes_one_of_its_own() {
        assert_eq!(text(&user("Zoë", Vec::new())), "\"Zoë\" is not online");
        let edge = |id: &str, region: Option<&str>, address: Option<&str>| EdgeLine {
            id: id.to_owned(),
            region: region.map(str::to_owned),
            address: address.map(str::to_owned),
        };
        let edges = vec![
            edge("edge-1", Some("europe"), Some("a.example:7443")),
            edge("edge-12", None, None),
        ];
        assert_eq!(
            text(&user("ann\u{202e}\" is", edges)),
            "\"ann\\u{202e}\\\" is\" is online at 2 edges\nedge-1   a.example:7443 in \"europe\"\nedge-12  address unknown"
        );
    }
}
