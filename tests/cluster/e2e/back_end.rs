//! A minimal back end that calls the Server API with curl and the `cluster.json` of `throng up`.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::python::present;

pub struct BackEnd {
    api: String,
    key: String,
    ca_cert: PathBuf,
}

impl BackEnd {
    /// Reads the `cluster.json` in a directory. Returns `None` if curl is not installed.
    pub fn of(dir: &Path) -> Option<Self> {
        present("curl", Command::new("curl").arg("--version").output())?;
        let file = std::fs::read(dir.join("cluster.json")).expect("cluster.json");
        let file: Value = serde_json::from_slice(&file).expect("JSON");
        let text = |name: &str| file[name].as_str().expect("a text").to_owned();
        Some(Self {
            api: text("server_api"),
            key: text("api_key"),
            ca_cert: dir.join(text("ca_cert")),
        })
    }

    /// Calls a path below `/v1/groups/`. Returns the response, also if it is an error.
    pub fn call(&self, method: &str, path: &str, body: &Value) -> Value {
        self.request(method, path, &[], body)
    }

    /// Like [`Self::call`], with the idempotency key `key`.
    pub fn call_keyed(&self, method: &str, path: &str, key: &str, body: &Value) -> Value {
        self.request(method, path, &["-H", &format!("Idempotency-Key: {key}")], body)
    }

    /// Sends `GET` to a path below `/v1/`.
    pub fn read(&self, path: &str) -> Value {
        self.request_at("GET", path, &[], &Value::Null)
    }

    fn request(&self, method: &str, path: &str, more: &[&str], body: &Value) -> Value {
        self.request_at(method, &format!("groups/{path}"), more, body)
    }

    fn request_at(&self, method: &str, path: &str, more: &[&str], body: &Value) -> Value {
        let output = Command::new("curl")
            .args(["-sS", "--cacert"])
            .arg(&self.ca_cert)
            .args(["-H", &format!("Authorization: Bearer {}", self.key)])
            .args(more)
            .args(["-X", method, "-d", &body.to_string()])
            .arg(format!("{}/v1/{path}", self.api))
            .output()
            .expect("curl runs");
        let printed = String::from_utf8_lossy(&output.stdout);
        serde_json::from_str(&printed).unwrap_or_else(|_| panic!("{printed} {output:?}"))
    }
}
