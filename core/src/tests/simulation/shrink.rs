//! Makes a plan that fails as short and as plain as possible.

use super::failure::Failure;
use super::seeds::Plan;

/// Returns a plan that fails with the same kind of failure, and from which nothing can be removed.
pub(super) fn shrink(plan: Plan, failure: Failure) -> (Plan, Failure) {
    let mut best = Best { plan, failure };
    best.plan.ops.truncate(best.failure.step + 1);
    loop {
        let before = best.plan.clone();
        best.remove_ops();
        best.simplify();
        if best.plan == before {
            return (best.plan, best.failure);
        }
    }
}

struct Best {
    plan: Plan,
    failure: Failure,
}

impl Best {
    /// Takes the changed plan if it fails in the same way.
    fn accepts(&mut self, change: impl FnOnce(&mut Plan)) -> bool {
        let mut plan = self.plan.clone();
        change(&mut plan);
        let Some(failure) = plan.run().err().filter(|it| it.kind == self.failure.kind) else {
            return false;
        };
        plan.ops.truncate(failure.step + 1);
        *self = Self { plan, failure };
        true
    }

    fn remove_ops(&mut self) {
        let mut length = self.plan.ops.len().div_ceil(2);
        while length > 0 {
            let mut at = 0;
            while at + length <= self.plan.ops.len() {
                if !self.accepts(|plan| drop(plan.ops.drain(at..at + length))) {
                    at += length;
                }
            }
            length /= 2;
        }
    }

    fn simplify(&mut self) {
        while self.plan.setup.simpler().into_iter().any(|it| self.accepts(|plan| plan.setup = it)) {
        }
        let mut at = 0;
        while let Some(&op) = self.plan.ops.get(at) {
            let mut simpler = op.simpler().into_iter().filter(|other| *other != op);
            if !simpler.any(|op| self.accepts(|plan| plan.ops[at] = op)) {
                at += 1;
            }
        }
    }
}
