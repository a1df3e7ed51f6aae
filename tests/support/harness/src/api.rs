//! A client of the Server API that keeps its connections open. [`crate::ctl::Ctl::api`] is simpler for a few calls.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::future::BoxFuture;
use http::{Method, Request, Response, header};
use serde_json::Value;
use throng_http::{Client, Config, Limits, NetworkScope, Proxy, Versions};

use crate::cluster_file::ClusterFile;

const LIMITS: Limits = Limits {
    timeout: Duration::from_secs(60),
    response_bytes: 1 << 20,
};

/// The back end of a cluster's app.
#[derive(Debug)]
pub struct Api {
    http: Client,
    url: String,
    key: String,
}

impl Api {
    /// Fails if the file has no Server API address or key.
    pub fn of(file: &ClusterFile) -> Result<Self> {
        let config = Config::new(None, Some(&file.ca_cert), Proxy::Never)?;
        Ok(Self {
            http: Client::new(&config, Versions::Negotiated, NetworkScope::Any)?,
            url: file.server_api.clone().context("the cluster has no Server API")?,
            key: file.api_key.clone().context("the cluster has no API key")?,
        })
    }

    /// Like [`Self::request`], for a path below `/v1/groups/` and without the response.
    pub async fn call(&self, method: Method, path: &str, body: Value) -> Result<()> {
        let path = format!("groups/{path}");
        self.request(method, &path, body).await.map(drop)
    }

    /// Calls a path below `/v1/`, and returns the body of a successful response. `Value::Null` is no body.
    pub fn request<'a>(
        &'a self,
        method: Method,
        path: &'a str,
        body: Value,
    ) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            let response = self.response(&method, path, &body, None).await?;
            let text = String::from_utf8_lossy(response.body());
            ensure!(response.status().is_success(), "{method} {path}: {text}");
            Ok(text.into_owned())
        })
    }

    /// Like [`Self::request`], with an optional idempotency key. It returns the response whatever its status.
    pub async fn response(
        &self,
        method: &Method,
        path: &str,
        body: &Value,
        key: Option<u64>,
    ) -> Result<Response<Vec<u8>>> {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        self.send(method, path, body, key).await
    }

    /// Like [`Self::response`], for a body that is already JSON.
    pub async fn send(
        &self,
        method: &Method,
        path: &str,
        body: String,
        key: Option<u64>,
    ) -> Result<Response<Vec<u8>>> {
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{}/v1/{path}", self.url))
            .header(header::AUTHORIZATION, format!("Bearer {}", self.key))
            .header(header::CONTENT_TYPE, "application/json");
        if let Some(key) = key {
            request = request.header("idempotency-key", key);
        }
        let response = self.http.send(request.body(body.into())?, LIMITS).await?;
        Ok(response.map(Vec::from))
    }
}
