//! The commented examples `throng config` prints. They start as they are.
//!
//! A setting that is off is written `# key = value`; prose never has that form.

/// `throng config core`.
pub const CORE_EXAMPLE: &str = r#"# A core node of throng. One file serves all nodes: start each with its own --id.
# Every key can be given by environment as THRONG_CORE_<KEY> (dots become underscores)
# and by flag as --set key=value; flags win over environment, environment over this file.
# A relative path counts from the folder in which the process is started. `kill -HUP` has a node read this
# file and its certificates anew, and its log says what holds from then on.

# Which of the nodes below this process is.
id = 1

# The cluster's name; nodes and edges of another cluster are refused.
cluster = "throng"

# The data folder; {id} stands for the id. One LMDB environment for all shards of the node. It belongs to this cluster
# and this node from the first start on; `throng up` has its own in throng-data.
data = "throng-data-by-hand/core-{id}"

# Whether clients may create groups, and not the back ends of apps alone. The same on all nodes.
clients_create_groups = true

[tls]
# A development CA on this machine: made if absent, certificates are issued from it for 14 days
# and renewed before they end. For anything but development name files instead: they win over it.
development_ca = "throng-data/tls"

# The CA of the cluster wire, PEM.
# ca = "/etc/throng/ca.pem"

# This node's certificate, PEM; a SAN is core-<id>.<cluster>.throng.internal.
# cert = "/etc/throng/node.pem"

# Its private key, PEM, mode 0600.
# key = "/etc/throng/node.key"

# The certificate that back ends see at the Server API, PEM chain.
# client_cert = "/etc/throng/api.pem"

# Its private key, PEM, mode 0600.
# client_key = "/etc/throng/api.key"

[shards]
# Shards of a new cluster; ignored once it exists. A node that joins a cluster needs the same numbers as its other nodes.
management = 4

# As many as there will be core nodes: messages of one shard share the cost of a commit.
message = 3

session = 2

# Every core node holds every shard, whatever this says: have 3 or 5 of them. More than half must run.
replicas = 3

# Times of elections in milliseconds, the same on all nodes. These serve round trips between core nodes of up to 150 ms;
# `throng ctl status` says which times longer ones need.
[timings]
# Between two signs of life of a node.
heartbeat_ms = 150

# How long a shard waits for its leader: a random time between these two, after the longer one.
election_min_ms = 400
election_max_ms = 600

# Which core nodes are to lead, the same on all nodes. Each message goes to its leader first, and from there to the others: have
# the leaders where most people are.
[leaders]
# Regions and ids of nodes, the first to lead first. Leaders stay where they are unless it is set.
# prefer = ["eu", 3]

[storage]
# Log entries of a shard between snapshots, and kept from before one for replicas that are a little late.
snapshot_every = 20000
log_keep = 2000

# Reads the whole store when the node starts. If it is damaged, the node gets its data from the others.
check = true

# Limits of groups whose app has set none by the Server API. These are the protocol's, and none can be higher.
# The same on all nodes; a change holds for a group within minutes.
[group_limits]
# Bytes of a message's body.
body_bytes = 131072

# Keys of a message's expansion, and bytes of a value in it.
expansion_keys = 300
expansion_value_bytes = 4096

# Members that a message may be for alone, and roles, user groups and users that one mentions together.
targets = 300
mentions = 100

# Channels of a group.
channels = 10000

# All core nodes: where they listen for each other and for edges (UDP), where others reach them if
# that is elsewhere, where they answer /healthz, /readyz and /metrics (HTTP), and where they serve the
# Server API to back ends (HTTPS), each of them all of it. `observe` may be any address; it has no
# password, and shows counts, ids of nodes and shards, and why something does not work. A host is an IP
# address or a name. Addresses may change: correct them here and in the files of the edges, and start the
# nodes again, one after the other or all at once. `region` is a name of yours for where a
# node stands.
[[nodes]]
id = 1
addr = "127.0.0.1:7101"
# advertise = "core-1.example:7101"
# region = "eu"
observe = "127.0.0.1:7201"
server_api = "127.0.0.1:7401"

[[nodes]]
id = 2
addr = "127.0.0.1:7102"
observe = "127.0.0.1:7202"
server_api = "127.0.0.1:7402"

[[nodes]]
id = 3
addr = "127.0.0.1:7103"
observe = "127.0.0.1:7203"
server_api = "127.0.0.1:7403"
"#;

/// `throng config gateway`.
pub const GATEWAY_EXAMPLE: &str = r#"# An edge of throng. One file serves all edges: start each with its own --id.
# Every key can be given by environment as THRONG_GATEWAY_<KEY> (dots become underscores)
# and by flag as --set key=value; flags win over environment, environment over this file.
# A relative path counts from the folder in which the process is started. `kill -HUP` has an edge read this
# file and its certificates anew, and its log says what holds from then on.

# Which of the edges below this process is.
id = 1

# The cluster's name; nodes of another cluster are refused.
cluster = "throng"

# Most client connections at once; the next one is told to go elsewhere.
connections_max = 100000

# Threads that serve clients, each with a socket of its own (SO_REUSEPORT); as many as there are
# processors unless set, at most 64.
# workers = 4

# Web pages that may connect, by the origin that browsers name: scheme, host and port. "*" stands for all.
web_origins = []

# TCP load balancers in front of `web_socket`, as IP addresses or CIDR networks. Only they may send a PROXY protocol
# header (version 1 or 2), whose client address is then used for limits and logs.
# proxy_protocol_from = ["10.0.0.7", "10.0.1.0/24"]

[tls]
# A development CA on this machine: made if absent, certificates are issued from it for 14 days
# and renewed before they end. For anything but development name files instead: they win over it.
development_ca = "throng-data/tls"

# The CA of the cluster wire, PEM.
# ca = "/etc/throng/ca.pem"

# This edge's certificate on the cluster wire, PEM; a SAN is edge-<id>.<cluster>.throng.internal.
# cert = "/etc/throng/edge.pem"

# Its private key, PEM, mode 0600.
# key = "/etc/throng/edge.key"

# The certificate clients see, PEM chain.
# client_cert = "/etc/throng/public.pem"

# Its private key, PEM, mode 0600.
# client_key = "/etc/throng/public.key"

# Handshakes. A network is an IPv4 /24 or an IPv6 /56. A client proves its address with one round trip
# more; from a forged address there is no way past that.
[handshakes]
# Most open at once; further ones are refused.
open_max = 1024

# Milliseconds one may take.
timeout_ms = 5000

# Open handshakes, and handshakes a second, above which clients prove their addresses first.
retry_above = 256
unproven_per_second = 1000

# Most open handshakes of one network, and the number above which its clients prove their addresses.
# Raise both where many users come from behind one address.
network_open_max = 256
network_retry_above = 64

# Handshakes a second of one network, and how many at once after a pause. Further ones are refused.
network_per_second = 100
network_burst = 1000

# History that many people read is kept here, so that it is read from a core node once. What an edge keeps it shows only after
# the core has said that it is still as it was, and that the reader may have it.
[pages]
# Bytes of memory: 64 MiB are some 100,000 messages. With 0 each page is read from a core node.
memory_bytes = 67108864

# A folder on a local disk for more, and so that there is something after a restart. It takes `disk_bytes` from the first start on, and
# holds messages that are not encrypted. {id} stands for the id: each edge needs its own.
# folder = "throng-data-by-hand/edge-{id}-pages"
disk_bytes = 1073741824

# All edges: where they listen for clients (UDP), where clients reach them if that is elsewhere, as it is
# after NAT, and where they answer /healthz, /readyz and /metrics (HTTP). `observe` may be any address; it
# has no password, and shows counts, ids of nodes and shards, and why something does not work. An edge
# that drains names the others to its clients. One that listens at all addresses needs `advertise` for that.
# `region` is a name of yours for where an edge stands. At `web_socket` (TCP) an edge takes web pages and apps
# whose network lets no UDP through: with the certificate that clients see, and without TLS on a loopback
# address, where a proxy of yours may end it. An HTTP GET there is a health check.
[[edges]]
id = 1
listen = "127.0.0.1:7443"
# web_socket = "0.0.0.0:443"
# advertise = "edge-1.example:7443"
observe = "127.0.0.1:7301"
# region = "eu"

[[edges]]
id = 2
listen = "127.0.0.1:7444"
observe = "127.0.0.1:7302"

# All core nodes; entries of a core node's file may stand here as they are.
[[nodes]]
id = 1
addr = "127.0.0.1:7101"
# advertise = "core-1.example:7101"
# region = "eu"
# observe = "127.0.0.1:7201"
# server_api = "127.0.0.1:7401"

[[nodes]]
id = 2
addr = "127.0.0.1:7102"

[[nodes]]
id = 3
addr = "127.0.0.1:7103"
"#;
