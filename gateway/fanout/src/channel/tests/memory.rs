//! The accounting and eviction of frames.

use super::scene::Scene;
use super::*;

#[test]
fn a_frame_counts_once_until_the_ring_and_all_send_buffers_have_dropped_it() {
    let mut fanout = opened(0, RingLimits::default());
    batch(&mut fanout, 1..=9);
    let (meter, all) = (fanout.meter.clone(), fanout.meter.bytes());
    assert!(all > fanout.ring_bytes());
    let buffers = [(); 2].map(|()| {
        fanout.begin(S1, at(0), None, &mut Vec::new()).expect("open");
        chunk(fanout.get(S1, usize::MAX))
    });
    fanout.trim(all / 2);
    assert!((all / 3..=all / 2).contains(&fanout.footprint()));
    fanout.trim(0);
    assert_eq!(meter.bytes(), all);
    drop(buffers);
    assert_eq!(meter.bytes(), 0);
}

#[test]
fn batches_count_and_are_evicted_with_their_entries() {
    let mut scene = Scene::new(RingLimits::default()).crowded();
    scene.join(1, false, 0);
    scene.stream(100, 2);
    scene.client(1).writes.clear();
    let (meter, footprint) = (scene.fanout.meter.clone(), scene.fanout.footprint());
    assert!((footprint / 2 + 1..=footprint).contains(&meter.bytes()));
    scene.fanout.trim(0);
    assert_eq!(meter.bytes(), 0);
}
