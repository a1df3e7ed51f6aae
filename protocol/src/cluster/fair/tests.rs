use std::collections::VecDeque;

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

fn flow(app: usize, group: usize) -> Flow {
    let app = AppId::new(&format!("app{app}")).unwrap();
    Flow::group(&app, &GroupId::new(&format!("group{group}")).unwrap())
}

/// A saturated scheduler that records its decisions. Requests are numbered in the order of their submission.
struct Harness {
    scheduler: Scheduler<usize>,
    submitted: usize,
    cancelled_below: usize,
    running: VecDeque<Slot>,
    admitted: Vec<usize>,
    shed: Vec<(usize, Shed)>,
}

impl Harness {
    fn new(reserve: usize, backlog: usize) -> Self {
        let mut scheduler = Scheduler::new(Bounds {
            capacity: 1,
            reserve,
            backlog,
        });
        Self {
            running: [scheduler.try_admit(1).unwrap()].into(),
            scheduler,
            submitted: 0,
            cancelled_below: 0,
            admitted: Vec::new(),
            shed: Vec::new(),
        }
    }

    fn submit(&mut self, flow: Flow, cost: usize) {
        let decide = |request, decision| match decision {
            Ok(slot) => {
                self.running.push_back(slot);
                self.admitted.push(request);
            }
            Err(reason) => self.shed.push((request, reason)),
        };
        self.scheduler.submit(
            flow,
            cost,
            self.submitted,
            |request| *request < self.cancelled_below,
            decide,
        );
        self.submitted += 1;
    }

    fn submit_many(&mut self, flow: &Flow, count: usize) {
        (0..count).for_each(|_| self.submit(flow.clone(), 1));
    }

    /// Finishes the oldest running request, if there is one.
    fn finish(&mut self) -> bool {
        let Some(slot) = self.running.pop_front() else {
            return false;
        };
        self.scheduler.release(slot, |request, slot| {
            if request < self.cancelled_below {
                self.shed.push((request, Shed::Timeout));
                return Some(slot);
            }
            self.running.push_back(slot);
            self.admitted.push(request);
            None
        });
        true
    }

    fn drain(&mut self) -> &[usize] {
        while self.finish() {}
        &self.admitted
    }
}

#[test]
fn apps_take_turns_and_groups_within_an_app() {
    let mut harness = Harness::new(0, 100);
    harness.submit_many(&flow(0, 0), 3);
    harness.submit_many(&flow(0, 1), 2);
    harness.submit_many(&flow(1, 0), 3);
    assert_eq!(harness.drain(), [0, 5, 3, 6, 1, 7, 4, 2]);
}

#[test]
fn a_stream_of_new_groups_does_not_starve_a_backlog() {
    let mut harness = Harness::new(0, 100);
    harness.submit_many(&flow(0, 0), 5);
    for group in 1..=10 {
        harness.submit(flow(0, group), 1);
        harness.finish();
    }
    assert!(harness.admitted.contains(&3), "{:?}", harness.admitted);
}

#[test]
fn a_full_queue_sheds_from_the_longest_group_of_the_longest_app_and_low_priority_first() {
    let mut harness = Harness::new(0, 9);
    harness.submit(flow(0, 0).with(Priority::Low), 1);
    harness.submit_many(&flow(0, 0), 3);
    harness.submit_many(&flow(0, 1), 2);
    harness.submit_many(&flow(1, 0).with(Priority::Low), 3);
    assert_eq!(harness.shed, []);
    harness.submit_many(&flow(2, 0), 2);
    assert_eq!(harness.shed, [(0, Shed::LowPriority), (3, Shed::Full)]);
}

#[test]
fn a_flood_of_low_priority_leaves_room_in_its_own_app_over_any_number_of_groups() {
    for groups in [1, 50] {
        let mut harness = Harness::new(0, 1_000);
        for like in 0..=LOW_PRIORITY_BACKLOG_MAX {
            harness.submit(flow(0, like % groups).with(Priority::Low), 1);
        }
        harness.submit(flow(0, 0), 1);
        harness.submit(flow(1, 0).with(Priority::Low), 1);
        assert_eq!(harness.shed, [(LOW_PRIORITY_BACKLOG_MAX, Shed::LowPriority)]);
    }
}

#[test]
fn a_large_request_leaves_reserve_for_other_groups_of_its_app() {
    let mut harness = Harness::new(16, 100);
    harness.submit(flow(0, 0), 5);
    harness.submit(flow(0, 1), 1);
    assert_eq!(harness.admitted, [0, 1]);
}

#[test]
fn cancelled_requests_do_not_keep_their_group_from_the_reserve() {
    let mut harness = Harness::new(8, 100);
    harness.submit_many(&flow(0, 0), 3);
    harness.running.swap(0, 1);
    harness.finish();
    harness.cancelled_below = 3;
    harness.submit(flow(0, 0), 1);
    assert_eq!(harness.admitted, [0, 3]);
}

#[test]
fn the_reserve_admits_other_groups_other_apps_and_moderation_during_a_flood() {
    let mut harness = Harness::new(16, 100);
    harness.submit_many(&flow(0, 0), 10);
    assert_eq!(harness.admitted, [0, 1], "a group's share");
    harness.submit_many(&flow(0, 1), 10);
    harness.submit(flow(0, 2), 1);
    assert_eq!(harness.admitted[2..], [10, 11], "an app's share");
    harness.submit(flow(1, 0), 1);
    harness.submit(flow(0, 0).with(Priority::Moderation), 1);
    assert_eq!(harness.admitted[4..], [21, 22]);
}

#[test]
fn a_group_keeps_its_share_of_the_reserve_only_while_it_overtakes_the_others() {
    for (finished_first, overtakes) in [(0, true), (1, true), (2, false)] {
        let mut harness = Harness::new(8, 100);
        harness.scheduler.set_capacity(8);
        harness.submit_many(&flow(0, 0), 20);
        harness.submit_many(&flow(1, 0), 5);
        let reserved = harness.running.pop_back().unwrap();
        harness.running.insert(finished_first, reserved);
        (0..finished_first).for_each(|_| assert!(harness.finish()));
        harness.admitted.clear();
        harness.finish();
        assert_eq!(harness.admitted, Vec::from_iter(overtakes.then_some(21)));
    }
}

#[test]
fn overtaking_groups_leave_reserve_for_a_newcomer_and_return_the_slots_of_cancelled_requests() {
    for (apps, groups, newcomer) in [(1, 2, flow(0, 2)), (8, 1, flow(0, 0).with(Priority::Moderation))] {
        let mut harness = Harness::new(16, 100);
        harness.scheduler.set_capacity(8);
        harness.submit(flow(9, 0), 7);
        // These two never finish.
        harness.running.clear();
        (0..apps * groups).for_each(|index| harness.submit_many(&flow(index % apps, index / apps), 10));
        (0..harness.running.len()).for_each(|_| assert!(harness.finish()));
        harness.submit(newcomer, 1);
        assert_eq!(harness.admitted.last(), Some(&(harness.submitted - 1)));
        harness.cancelled_below = harness.submitted;
        harness.drain();
        assert!(!harness.shed.is_empty());
        assert_eq!(harness.scheduler.reserve.total, 0);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(throng_tools::cases(256)))]

    #[test]
    fn backlogged_apps_are_served_equal_cost(costs in [vec(1..20usize, 30), vec(1..20usize, 30)]) {
        let mut harness = Harness::new(0, usize::MAX);
        let mut requests = Vec::new();
        for (app, costs) in costs.iter().enumerate() {
            for (index, cost) in costs.iter().enumerate() {
                // More groups earn an app no larger share.
                harness.submit(flow(app, app * index), *cost);
                requests.push((app, *cost));
            }
        }
        let (mut served, mut left) = ([0usize; 2], [30; 2]);
        for request in harness.drain() {
            let (app, cost) = requests[*request];
            served[app] += cost;
            left[app] -= 1;
            prop_assert!(left.contains(&0) || served[0].abs_diff(served[1]) < 20, "{served:?}");
        }
    }

    #[test]
    fn every_request_is_decided_once_in_group_order_and_within_the_bounds(
        steps in vec((0..3usize, 0..3usize, 1..5usize, any::<bool>(), 0..3u8), 0..200),
        reserve in 0..20usize,
        backlog in 0..60usize,
        capacity in 1..20usize,
    ) {
        let mut harness = Harness::new(reserve, backlog);
        harness.scheduler.set_capacity(capacity);
        for (app, group, cost, is_low, finishes) in &steps {
            harness.submit(flow(*app, *group).low_if(*is_low), *cost);
            if *finishes == 0 {
                harness.running.rotate_right(harness.running.len().min(*cost));
                harness.finish();
            }
            let scheduler = &harness.scheduler;
            prop_assert!(scheduler.waiting.cost() <= backlog);
            prop_assert!(scheduler.in_flight < capacity + 4 && scheduler.reserve.total < reserve + 4);
            prop_assert!(scheduler.waiting.cost() == 0 || scheduler.in_flight > 0);
        }
        let mut last = BTreeMap::new();
        for request in harness.drain() {
            let (app, group, ..) = steps[*request];
            prop_assert!(last.insert((app, group), *request) < Some(*request));
        }
        let mut decided = harness.admitted;
        decided.extend(harness.shed.iter().map(|(request, _)| request));
        decided.sort_unstable();
        prop_assert_eq!(decided, (0..steps.len()).collect::<Vec<_>>());
        let Scheduler { in_flight, reserve, .. } = harness.scheduler;
        prop_assert_eq!((in_flight, reserve.total, reserve.by_app.len(), reserve.by_group.len()), (0, 0, 0, 0));
    }
}
