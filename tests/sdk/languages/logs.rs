//! The log queue of the FFI.

use throng_ffi::{LogLevel, next_log, set_log_level};

#[test]
fn logs_are_filtered_and_a_stalled_handler_loses_the_newest() {
    set_log_level(Some(LogLevel::Error));
    tracing::warn!(target: "throng_client", "too verbose");
    tracing::error!(target: "quinn", "of another crate");
    for number in 0..1_000 {
        tracing::error!(target: "throng_client", number, "failed");
    }
    set_log_level(None);
    tracing::error!(target: "throng_client", "after the end");
    for number in 0..256 {
        assert_eq!(next_log().message, format!("failed number={number}"));
    }
    let summary = next_log().message;
    assert!(summary.ends_with(" 744 records were dropped"), "{summary}");
}
