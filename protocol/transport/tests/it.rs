//! Integration tests of the transport over local sockets.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking, helpers included")]

#[path = "it/amplification.rs"]
mod amplification;
#[path = "it/balancer.rs"]
mod balancer;
#[path = "it/browsers.rs"]
mod browsers;
#[path = "it/cluster.rs"]
mod cluster;
#[path = "it/handshake_load.rs"]
mod handshake_load;
#[path = "it/hostile.rs"]
mod hostile;
#[path = "it/link.rs"]
mod link;
#[path = "it/names.rs"]
mod names;
#[path = "it/pool.rs"]
mod pool;
#[path = "it/port.rs"]
mod port;
#[path = "it/renewal.rs"]
mod renewal;
#[path = "it/rpc.rs"]
mod rpc;
#[path = "it/support.rs"]
mod support;
#[path = "it/tcp.rs"]
mod tcp;
