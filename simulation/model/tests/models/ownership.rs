//! Take-overs and hand-overs: the model runs to its end, and each rule is left out once.

use crate::search::{first_harm, holds};
use isthmus_model::ownership::{Harm, Ownership, Rule, Situation};

#[test]
fn take_overs_and_hand_overs_admit_no_second_writer_and_lose_no_write() {
    holds(
        Ownership::new(4, 2, 2, None),
        &[
            Situation::SecondHolderWrote,
            Situation::EvictedMachineReturned,
            Situation::ResendRestored,
        ],
    );
}

#[test]
fn each_rule_of_ownership_is_needed() {
    for (rule, harm) in [
        (Rule::CheckFirst, Harm::EvictedInVain),
        (Rule::EvictShared, Harm::TwoWriters),
        (Rule::KeepOut, Harm::TwoWriters),
        (Rule::AwaitConfirmation, Harm::WriteUndone),
        (Rule::FlushBeforeConfirming, Harm::WriteUndone),
        (Rule::WriteThrough, Harm::WriteUndone),
    ] {
        let found = first_harm(Ownership::new(4, 2, 2, Some(rule)));
        assert_eq!(found, Some(harm), "without {rule:?}");
    }
}
