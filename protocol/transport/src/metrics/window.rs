//! A sliding window over a counter of losses, which tells a lasting loss from a burst.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

pub(super) const STEP: Duration = Duration::from_secs(1);

/// The length of the window.
const STEPS: usize = 10;

/// A loss is sustained if this many steps have one. A pause of the peer or a burst of traffic affects fewer.
const LOSSY_STEPS_MIN: usize = 5;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Packets {
    pub sent: u64,
    pub lost: u64,
}

/// The totals at the end of each step, oldest first.
#[derive(Debug, Default)]
pub(super) struct LossWindow(VecDeque<(Instant, Packets)>);

impl LossWindow {
    /// Records the totals, and returns their growth within the window; zero unless the loss is sustained.
    pub fn sustained(&mut self, now: Instant, totals: Packets) -> Packets {
        let steps = &mut self.0;
        if steps.back().is_none_or(|(at, _)| now >= *at + STEP) {
            steps.push_back((now, totals));
        }
        if steps.len() > STEPS + 1 {
            steps.pop_front();
        }
        let is_lossy = |step: &usize| steps[*step].1.lost > steps[step - 1].1.lost;
        if (1..steps.len()).filter(is_lossy).count() < LOSSY_STEPS_MIN {
            return Packets::default();
        }
        Packets {
            sent: totals.sent.saturating_sub(steps[0].1.sent),
            lost: totals.lost.saturating_sub(steps[0].1.lost),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_loss_is_reported_however_often_it_is_sampled() {
        let (mut window, mut now, mut totals) = (LossWindow::default(), Instant::now(), Packets::default());
        let mut run = |steps: u32, lost: u64| {
            for _ in 0..steps * 4 {
                (now, totals.sent, totals.lost) = (now + STEP / 4, totals.sent + 10, totals.lost + lost);
                window.sustained(now, totals);
            }
            let recent = window.sustained(now, totals);
            (100 * recent.lost).checked_div(recent.sent)
        };
        assert_eq!(run(3, 10), None, "a burst");
        assert_eq!(run(20, 0), None);
        assert_eq!(run(20, 2), Some(20));
        assert_eq!(run(8, 0), None, "it has ended");
    }
}
