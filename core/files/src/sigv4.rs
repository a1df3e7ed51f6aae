//! Presigned URLs of AWS Signature Version 4. The signer of `object_store` refuses to sign `Content-Length`, without which an upload
//! could have any size.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use percent_encoding::utf8_percent_encode;
use ring::digest::{SHA256, digest};
use ring::hmac;
use throng_backup::{Bucket, Error};
use throng_protocol::hex;
use time::OffsetDateTime;
use url::{Position, Url};

use crate::{ESCAPED, Terms};

const ALGORITHM: &str = "AWS4-HMAC-SHA256";

/// The query that allows a request for `url` during `lifetime`.
pub(crate) async fn query(
    bucket: &Bucket,
    url: &Url,
    terms: Terms<'_>,
    lifetime: Duration,
) -> Result<String, Error> {
    let credential = bucket.credential().await?;
    let now = OffsetDateTime::UNIX_EPOCH + UNIX_EPOCH.elapsed().unwrap_or_default();
    let date = format!("{:04}{:02}{:02}", now.year(), u8::from(now.month()), now.day());
    let time = format!("{date}T{:02}{:02}{:02}Z", now.hour(), now.minute(), now.second());
    let scope = format!("{date}/{}/s3/aws4_request", bucket.region());
    let host = &url[Position::BeforeHost..Position::AfterPort];
    let (method, names, headers) = match terms.upload_bytes {
        Some(size) => (
            "PUT",
            "content-length;content-type;host;if-none-match",
            format!(
                "content-length:{size}\ncontent-type:{}\nhost:{host}\nif-none-match:*\n",
                terms.media_type
            ),
        ),
        None => ("GET", "host", format!("host:{host}\n")),
    };
    let mut query = BTreeMap::from([
        ("X-Amz-Algorithm", ALGORITHM.to_owned()),
        ("X-Amz-Credential", format!("{}/{scope}", credential.key_id)),
        ("X-Amz-Date", time.clone()),
        ("X-Amz-Expires", lifetime.as_secs().to_string()),
        ("X-Amz-SignedHeaders", names.to_owned()),
    ]);
    query.extend(
        credential
            .token
            .clone()
            .map(|token| ("X-Amz-Security-Token", token)),
    );
    query.extend(terms.response_headers());
    if terms.upload_bytes.is_none() {
        // A store serves the unsigned `Content-Encoding` of the upload, and readers would decompress the file beyond its size.
        query.insert("response-content-encoding", "identity".to_owned());
    }
    let pair = |(name, value): (&str, String)| format!("{name}={}", utf8_percent_encode(&value, ESCAPED));
    let query = query.into_iter().map(pair).collect::<Vec<_>>().join("&");
    let request = [method, url.path(), &query, &headers, names, "UNSIGNED-PAYLOAD"].join("\n");
    let request = hex::encode(digest(&SHA256, request.as_bytes()).as_ref());
    let text = [ALGORITHM, &time, &scope, &request].join("\n");
    // Each part of the scope derives the next key, and the last key signs the text.
    let mut signature = format!("AWS4{}", credential.secret_key).into_bytes();
    for part in [date.as_str(), bucket.region(), "s3", "aws4_request", &text] {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &signature);
        signature = hmac::sign(&key, part.as_bytes()).as_ref().to_vec();
    }
    Ok(format!("{query}&X-Amz-Signature={}", hex::encode(&signature)))
}
