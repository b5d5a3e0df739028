//! The line that tells a terminal how far a rehearsal has come.

use standin_sim_engine::cli::campaign::fan_out;
use standin_sim_engine::cli::report::{grouped, spinner};

/// Does the work of a rehearsal in threads, and shows its progress.
#[derive(Clone, Copy, Debug)]
pub struct Workers {
    /// How many threads.
    pub jobs: usize,
    /// Whether a terminal gets the progress. A pipe never does.
    pub shows_progress: bool,
}

impl Workers {
    /// Works on items side by side. `each` gets the results in order, until it returns false. Returns how many it got.
    pub fn run<I: Sync, T: Send>(
        self,
        what: &str,
        items: &[I],
        work: impl Fn(&I) -> T + Sync,
        mut each: impl FnMut(&I, T) -> bool,
    ) -> usize {
        let total = items.len() as u64;
        let message = |done: usize| format!("{what}: {} of {}", grouped(done as u64), grouped(total));
        let line = self.shows_progress.then(|| spinner(message(0)));
        let mut done = 0;
        let collect = |result| {
            done += 1;
            line.iter().for_each(|line| line.set_message(message(done)));
            each(&items[done - 1], result)
        };
        fan_out(total, self.jobs, || false, |index| work(&items[index as usize]), collect);
        if let Some(line) = line {
            line.finish_and_clear();
        }
        done
    }

    /// Does one piece of work in this thread.
    pub fn once<T>(self, what: &str, work: impl FnOnce() -> T) -> T {
        let line = self.shows_progress.then(|| spinner(what.to_owned()));
        let result = work();
        if let Some(line) = line {
            line.finish_and_clear();
        }
        result
    }
}
