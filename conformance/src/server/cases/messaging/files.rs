//! Attachments (§5.20).
use percent_encoding::percent_decode_str;
use reqwest::{Client, redirect};

use super::faults::{set, set_in_entries};
use super::{EMPTY, RECALL, Scene};
use crate::net::{block_until, tls};
use crate::prelude::*;
use crate::server::cases::reports::report;
use crate::server::cases::user_state::list_client::ListClient;

const CONTENT: &str = "<script>alert(1)</script>";
const OCTETS: &str = "application/octet-stream";

#[rustfmt::skip]
pub const FAULTS: &[Rewrite] = &[
    Rewrite::fault("FL-5.20-M1/", "an unfinished upload counts", |frame, _| set(frame, "Upload", "stored", true)),
    Rewrite::fault("FL-5.20-M2/", "the size is not limited", |frame, _| set(frame, "PrepareUpload", "size", 1)),
    Rewrite::fault("FL-5.20-M4/", "no file is checked", |frame, _| set(frame, "Send", "attachments", EMPTY)),
    Rewrite::fault("FL-5.20-M5/", "entries lose their files", |frame, _| set_in_entries(frame, "attachments", EMPTY)),
    Rewrite::fault("FL-5.20-M6/", "no URL is issued", |frame, _| set(frame, "Files", "files", EMPTY)),
    Rewrite::fault("RP-4.12-M9/", "a report has no files", |frame, _| set(frame, "ReadFiles", "reported", false)),
];

pub fn cases(cases: &mut Cases) {
    scenes! { cases:
        "FL-5.20-M1" one_exact_put_stores_a_file.also(&["FL-5.20-M3"]);
        "FL-5.20-M2" upload_is_authorized_like_a_send;
        "FL-5.20-M4" send_binds_all_files_or_none;
        "FL-5.20-M5" attachments_last_until_the_recall;
        "FL-5.20-M6" urls_need_access_to_the_message;
        "FL-5.20-M7" only_listed_types_are_inline.also(&["FL-5.20-M8"]);
        "RP-4.12-M9" report_keeps_the_files;
    }
}

/// Requests the URL of an `Upload` or `FileUrl` that the target has issued, and follows no redirect. A body makes it a `PUT`.
fn http(t: &Scene, issued: &Value, body: Option<&str>) -> Check<Value> {
    let exchange = async {
        let builder = Client::builder().tls_backend_preconfigured(tls::client(&t.dial().ca_pem)?);
        let client = builder.no_proxy().redirect(redirect::Policy::none()).build()?;
        let url = issued.str("url");
        let mut request = body.map_or_else(|| client.get(url), |body| client.put(url).body(body.to_owned()));
        for header in issued.list("headers") {
            request = request.header(header.str("name"), header.str("value"));
        }
        let (mut response, mut body) = (request.send().await?, Vec::<u8>::new());
        while let Some(chunk) = response.chunk().await?.filter(|_| body.len() <= CONTENT.len()) {
            body.extend_from_slice(&chunk);
        }
        let header = |name: &str| response.headers().get(name).map(|it| it.as_bytes().to_vec());
        let (served, disposition) = (header("content-type"), header("content-disposition"));
        anyhow::Ok(table! { status: response.status().as_u16(), served, disposition, body })
    };
    let result = block_until(t.patience(), exchange).ok_or("the store did not answer")?;
    result.map_err(|why| Stop::setup(format!("{why:#}")))
}

/// The first request of a new upload.
pub fn prepare(media_type: &str) -> Frame {
    frame!(PrepareUpload { media_type })
        .with("id", message_id())
        .with("size", CONTENT.len())
}

fn attachment(prepared: &Value) -> Value {
    table! { id: prepared["id"], name: "a", media_type: prepared["media_type"], size: prepared["size"] }
}

fn upload(t: &Scene, session: &Session, request: Frame) -> Check<Value> {
    http(t, &session.ok(request.clone())?.fields, Some(CONTENT))?;
    let (file, done) = (attachment(&request), session.ok(request)?);
    t.fields("FL-5.20-M1", &done, table! { stored: true, url: "" })?;
    Ok(file)
}

pub(super) fn stored(t: &Scene) -> Check<Value> {
    upload(t, &t.owner, t.room.at(prepare(OCTETS)))
}

fn send(t: &Scene, files: &[&Value]) -> Frame {
    t.room.message("").with("attachments", files)
}

fn read_files(ack: &Value) -> Frame {
    frame!(ReadFiles { seq: ack["seq"] }).with("epoch", &ack["epoch"])
}

fn one_exact_put_stores_a_file(t: &Scene) -> Check {
    let (request, longer) = (prepare(OCTETS), CONTENT.repeat(2));
    let issued = t.accepts(request.clone())?;
    for (body, stored) in [(&CONTENT[1..], false), (longer.as_str(), false), (CONTENT, true)] {
        let status = http(t, &issued, Some(body))?.u64("status");
        t.equal("FL-5.20-M3", "the PUT's success", status < 300, stored)?;
        t.responds(request.clone(), table! { stored })?;
    }
    let second = http(t, &issued, Some(CONTENT))?;
    if second.u64("status") != 409 {
        t.fields("FL-5.20-M3", &second, table! { status: 412 })?;
    }
    t.rejects(request.clone().with("size", 1), "idempotency_conflict")?;
    t.rejects(request.with("media_type", "a/b"), "idempotency_conflict")
}

fn upload_is_authorized_like_a_send(t: &Scene) -> Check {
    let (bob, carol) = (t.member("bob")?, t.member("carol")?);
    t.rejects(prepare(OCTETS).with("size", u64::MAX), "message_too_large")?;
    t.mute(&bob)?;
    t.denies(&bob, prepare(OCTETS), "muted")?;
    t.revoke_defaults()?;
    t.denies(&carol, prepare(OCTETS), "forbidden")?;
    t.archive()?;
    t.rejects(prepare(OCTETS), "channel_archived")
}

fn send_binds_all_files_or_none(t: &Scene) -> Check {
    let (good, spare, bound, pending) = (stored(t)?, stored(t)?, stored(t)?, prepare(OCTETS));
    t.ok(pending.clone())?;
    t.ok(send(t, &[&bound]))?;
    let mut first = None;
    for unfit in [
        attachment(&prepare(OCTETS)),
        attachment(&pending),
        bound,
        upload(t, &t.member("bob")?, t.room.at(prepare(OCTETS)))?,
        upload(t, &t.owner, t.sibling("other")?.at(prepare(OCTETS)))?,
        spare.clone().with("size", 1),
        spare.clone().with("media_type", "a/b"),
        spare.clone().with("thumbnail", &pending["id"]),
    ] {
        let request = send(t, &[&good, &unfit]);
        let error = t.owner.rejected(THIS, request, "target_unknown")?;
        let expected = first.get_or_insert_with(|| error["message"].clone());
        t.equal(THIS, "the error's message", &error["message"], &*expected)?;
    }
    t.accepts(send(t, &[&good, &spare])).map(drop)
}

fn attachments_last_until_the_recall(t: &Scene) -> Check {
    let one = stored(t)?.with("name", "../a\\b\r\n\u{202e}gpj.exe");
    let one = one.with("width", 4).with("height", 3).with("duration_ms", 2);
    let two = stored(t)?.with("name", "..").with("thumbnail", &stored(t)?["id"]);
    let request = send(t, &[&one, &two]);
    let ack = t.accepts(request.clone())?;
    t.repeats(&t.owner, request.clone(), &ack)?;
    t.rejects(request.with("attachments.0.name", "b"), "idempotency_conflict")?;
    t.ok(t.modify(&ack, "caption"))?;
    let attachments = [one.with("name", "bgpj.exe"), two.with("name", "file")];
    t.log_is(&[table! { attachments }, table! { attachments }])?;
    t.ok(t.room.change(RECALL, &ack))?;
    t.log_is(&vec![table! { attachments: EMPTY }; 3])
}

fn urls_need_access_to_the_message(t: &Scene) -> Check {
    let (bob, carol) = (t.member("bob")?, t.member("carol")?);
    let file = stored(t)?.with("thumbnail", &stored(t)?["id"]);
    let ack = t.ok(send(t, &[&file]).with("qualities.targets", [&bob.user]))?;
    let issued = bob.accepted(THIS, t.room.at(read_files(&ack)))?;
    let files = [table! { id: file["id"] }, table! { id: file["thumbnail"] }];
    t.fields(THIS, &issued, table! { files })?;
    t.denies(&carol, read_files(&ack), "target_unknown")?;
    t.kick(&bob)?;
    t.denies(&bob, read_files(&ack), "not_member")?;
    t.responds(read_files(&t.post()?.fields), table! { files: EMPTY })?;
    let recall = t.ok(t.room.change(RECALL, &ack))?;
    t.rejects(read_files(&recall), "target_unknown")?;
    t.rejects(read_files(&ack).with("seq", 999), "target_unknown")?;
    t.rejects(read_files(&ack), "target_gone")
}

fn only_listed_types_are_inline(t: &Scene) -> Check {
    let name = format!("\"{}.html", "é".repeat(100));
    for (media_type, served, mode, content_type) in [
        ("Image/PNG; a=b", "image/png", "inline", "throng/photo"),
        ("image/svg+xml", OCTETS, "attachment", "throng/file"),
        ("text/html", OCTETS, "attachment", "throng/file"),
    ] {
        let file = upload(t, &t.owner, t.room.at(prepare(media_type)))?;
        let ack = t.ok(send(t, &[&file.with("name", &name)]))?;
        let got = http(t, &t.ok(read_files(&ack))?["files.0"], None)?;
        t.fields(THIS, &got, table! { status: 200, served, body: CONTENT })?;
        let header = percent_decode_str(got.str("disposition"))
            .decode_utf8_lossy()
            .to_lowercase();
        let is_named = header.contains(&format!("filename*=utf-8''{name}"));
        t.check(THIS, header.starts_with(mode) && is_named, got)?;
        let row = ListClient::open(t, &t.owner, table! {})?.row(&t.room);
        let preview = table! { content_type, body: name[..199] };
        t.fields("FL-5.20-M8", &row["content"], preview)?;
    }
    Ok(())
}

fn report_keeps_the_files(t: &Scene) -> Check {
    let (bob, carol) = (t.member("bob")?, t.member("carol")?);
    let ack = bob.ok(send(t, &[&upload(t, &bob, t.room.at(prepare(OCTETS)))?]))?;
    let request = || read_files(&ack).with("reported", true);
    t.rejects(request(), "target_unknown")?;
    carol.ok(report(&t.room, &ack))?;
    bob.ok(t.room.change(RECALL, &ack))?;
    t.promote(&bob, &["delete_messages"])?;
    t.denies(&bob, request(), "forbidden")?;
    t.denies(&carol, request(), "forbidden")?;
    let got = http(t, &t.accepts(request())?["files.0"], None)?;
    t.fields(THIS, &got, table! { status: 200, body: CONTENT })
}
