//! Disks that go back in time: both models run to their end, and each rule left out once. `--nocapture` shows counts and schedules.

use crate::search::{first_harm, holds};

mod stores {
    use super::{first_harm, holds};
    use isthmus_model::rollback::stores::properties::{Harm, Situation};
    use isthmus_model::rollback::stores::rule::Rule;
    use isthmus_model::rollback::stores::state::{Bounds, Stores};

    fn healthy() -> Bounds {
        Bounds {
            writes: 1,
            restarts: 3,
            openings: 1,
            shrinks: 1,
            releases: 1,
            joins: 1,
            ..Bounds::default()
        }
    }

    #[test]
    fn healthy_starts_are_never_refused() {
        holds(
            Stores::new(healthy(), None),
            &[
                Situation::UnheardStartAccepted,
                Situation::AcceptedAfterStartsWithoutQuorum,
                Situation::TornWriteCut,
            ],
        );
    }

    fn restore() -> Bounds {
        Bounds {
            writes: 1,
            restarts: 1,
            openings: 2,
            shrinks: 1,
            joins: 1,
            copies: 1,
            restores: 1,
            ..Bounds::default()
        }
    }

    #[test]
    fn a_restored_disk_loses_only_what_left_no_evidence() {
        holds(
            Stores::new(restore(), None),
            &[
                Situation::FoundByLife,
                Situation::FoundByMark,
                Situation::FoundByMember,
                Situation::FoundByPrimary,
                Situation::ReturnedAsNewReplica,
                Situation::JoinerKeptItsData,
                Situation::LostWithoutEvidence,
                Situation::AcknowledgedTailCut,
            ],
        );
    }

    fn second_try() -> Bounds {
        Bounds {
            writes: 1,
            other_writes: 1,
            restarts: 2,
            openings: 1,
            copies: 1,
            restores: 1,
            ..Bounds::default()
        }
    }

    #[test]
    fn a_restored_disk_gains_nothing_by_starting_again() {
        holds(Stores::new(second_try(), None), &[Situation::FoundByLife]);
    }

    fn revert() -> Bounds {
        Bounds {
            writes: 2,
            openings: 1,
            shrinks: 1,
            releases: 1,
            joins: 1,
            copies: 1,
            reverts: 1,
            ..Bounds::default()
        }
    }

    #[test]
    fn a_reverted_machine_serves_old_data_only_while_unaware() {
        holds(
            Stores::new(revert(), None),
            &[
                Situation::FoundByMark,
                Situation::FoundByMember,
                Situation::UnawareStaleRead,
            ],
        );
    }

    fn revert_over_start() -> Bounds {
        Bounds {
            writes: 1,
            restarts: 1,
            openings: 2,
            joins: 1,
            copies: 1,
            reverts: 1,
            ..Bounds::default()
        }
    }

    #[test]
    fn a_process_that_a_revert_brings_back_ends() {
        holds(
            Stores::new(revert_over_start(), None),
            &[Situation::SupersededProcessEnded],
        );
    }

    fn clone() -> Bounds {
        Bounds {
            writes: 1,
            restarts: 1,
            openings: 1,
            shrinks: 1,
            copies: 1,
            clones: 1,
            ..Bounds::default()
        }
    }

    #[test]
    fn a_clone_and_its_original_do_not_both_go_on() {
        holds(
            Stores::new(clone(), None),
            &[
                Situation::FoundByLife,
                Situation::SupersededProcessEnded,
                Situation::UnawareStaleRead,
            ],
        );
    }

    fn stranded() -> Bounds {
        Bounds {
            writes: 1,
            restarts: 1,
            openings: 1,
            shrinks: 1,
            releases: 1,
            copies: 1,
            restores: 1,
            recoveries: 1,
            ..Bounds::default()
        }
    }

    #[test]
    fn a_stranded_volume_goes_on_whole_or_by_an_operators_word() {
        holds(
            Stores::new(stranded(), None),
            &[
                Situation::ReleasedVolumeWentOn,
                Situation::OperatorAcceptedLoss,
            ],
        );
    }

    fn same_backup_twice() -> Bounds {
        Bounds {
            writes: 1,
            restarts: 1,
            openings: 1,
            shrinks: 1,
            copies: 1,
            restores: 2,
            ..Bounds::default()
        }
    }

    #[test]
    fn a_backup_that_comes_back_twice_is_old_both_times() {
        holds(
            Stores::new(same_backup_twice(), None),
            &[Situation::FoundByLife],
        );
    }

    fn two_restores() -> Bounds {
        Bounds {
            writes: 1,
            openings: 1,
            shrinks: 1,
            copies: 2,
            restores: 2,
            ..Bounds::default()
        }
    }

    #[test]
    fn two_restores_lose_only_what_left_no_evidence() {
        holds(
            Stores::new(two_restores(), None),
            &[Situation::FoundByLife, Situation::FoundByMark],
        );
    }

    fn restore_and_revert() -> Bounds {
        Bounds {
            writes: 1,
            openings: 1,
            shrinks: 1,
            releases: 1,
            joins: 1,
            copies: 2,
            restores: 1,
            reverts: 1,
            ..Bounds::default()
        }
    }

    #[test]
    fn a_restore_and_a_revert_together_stay_within_the_bound() {
        holds(
            Stores::new(restore_and_revert(), None),
            &[Situation::ReleasedVolumeWentOn],
        );
    }

    fn all_restored() -> Bounds {
        Bounds {
            writes: 2,
            openings: 1,
            shrinks: 1,
            releases: 1,
            copies: 2,
            whole_restores: 1,
            ..Bounds::default()
        }
    }

    #[test]
    fn all_restored_together_go_on_with_the_newest() {
        holds(
            Stores::new(all_restored(), None),
            &[
                Situation::NewestOfAllRestoredWentOn,
                Situation::LostWithoutEvidence,
            ],
        );
    }

    #[test]
    fn a_clone_with_its_originals_memory_is_beyond_the_rules() {
        let bounds = Bounds {
            writes: 1,
            shrinks: 1,
            copies: 1,
            twins: 1,
            ..Bounds::default()
        };
        assert_eq!(first_harm(Stores::new(bounds, None)), Some(Harm::StaleRead));
    }

    #[test]
    fn each_rule_is_needed() {
        let mut unrefuted = Vec::new();
        for (rule, bounds, harm) in [
            (Rule::StartCountsHigher, second_try(), Harm::WriteLost),
            (Rule::StartShowsLife, second_try(), Harm::WriteLost),
            (Rule::ListOfLives, healthy(), Harm::HealthyRefused),
            (Rule::StartMayAskAgain, healthy(), Harm::HealthyRefused),
            (Rule::MarkPosition, restore(), Harm::WriteLost),
            (Rule::MarkDigest, revert(), Harm::WriteLost),
            (Rule::MarkEpoch, restore(), Harm::WriteLost),
            (Rule::MemberIsComplete, restore(), Harm::WriteLost),
            (Rule::CompareFirst, restore(), Harm::WriteLost),
            (Rule::RefuseBehindMark, revert(), Harm::WriteLost),
            (Rule::LossDropsMark, stranded(), Harm::HealthyRefused),
            (Rule::MemberHoldsCommitted, restore(), Harm::MemberWithHole),
            (Rule::PrimaryHoldsCommitted, restore(), Harm::WriteLost),
            (Rule::ServerHoldsAll, revert(), Harm::WriteLost),
            (
                Rule::JoinerKeepsCommitted,
                restore(),
                Harm::OldCopiedOverNew,
            ),
            (Rule::WholeStore, second_try(), Harm::WriteLost),
            (Rule::IncarnationLeavesSets, second_try(), Harm::WriteLost),
            (Rule::OldTailAccusesNobody, restore(), Harm::HealthyRefused),
            (
                Rule::ClaimNeedsSurvivor,
                all_restored(),
                Harm::FalseZeroLoss,
            ),
            (Rule::StrandedStays, same_backup_twice(), Harm::WriteLost),
            (Rule::OnlyReleaseSeals, stranded(), Harm::FalseZeroLoss),
            (Rule::HeirHoldsMark, stranded(), Harm::FalseZeroLoss),
            (
                Rule::AllRestoredGoOn,
                all_restored(),
                Harm::RestoredClusterWaits,
            ),
            (Rule::NewestIsChosen, all_restored(), Harm::OldCopiedOverNew),
            (
                Rule::NobodyOutlived,
                two_restores(),
                Harm::LossWithoutConsent,
            ),
            (Rule::StartTakesRights, clone(), Harm::TwoPrimaries),
            (Rule::SupersededEnds, clone(), Harm::WriteLost),
        ] {
            print!("without {rule:?}: ");
            if first_harm(Stores::new(bounds, Some(rule))) != Some(harm) {
                unrefuted.push(rule);
            }
        }
        assert_eq!(unrefuted, []);
    }
}

mod voters {
    use super::{first_harm, holds};
    use isthmus_model::rollback::voters::state::{Bounds, Harm, Rule, Situation, Voters};

    fn healthy() -> Bounds {
        Bounds {
            elections: 1,
            proposals: 1,
            restarts: 3,
            timeouts: 2,
            ..Bounds::default()
        }
    }

    #[test]
    fn healthy_voters_can_always_elect() {
        holds(Voters::new(healthy(), None), &[Situation::ElectedWithNote]);
    }

    fn restore() -> Bounds {
        Bounds {
            elections: 2,
            proposals: 1,
            copies: 1,
            restores: 1,
            timeouts: 1,
            ..Bounds::default()
        }
    }

    #[test]
    fn a_restored_voter_loses_entries_only_under_the_note() {
        holds(
            Voters::new(restore(), None),
            &[
                Situation::ElectedByRestoredVoter,
                Situation::FoundByLeader,
                Situation::MemberStoodAside,
                Situation::LostWithNote,
            ],
        );
    }

    fn revert() -> Bounds {
        Bounds {
            elections: 1,
            proposals: 2,
            copies: 1,
            reverts: 1,
            timeouts: 1,
            ..Bounds::default()
        }
    }

    #[test]
    fn a_reverted_voter_loses_entries_only_under_the_note() {
        holds(
            Voters::new(revert(), None),
            &[Situation::FoundByLeader, Situation::LostWithNote],
        );
    }

    fn all_restored() -> Bounds {
        Bounds {
            elections: 1,
            copies: 3,
            restores: 3,
            ..Bounds::default()
        }
    }

    #[test]
    fn restored_voters_keep_what_one_of_them_holds() {
        holds(
            Voters::new(all_restored(), None),
            &[Situation::ElectedByRestoredVoter],
        );
    }

    fn two_restored() -> Bounds {
        Bounds {
            elections: 2,
            copies: 2,
            restores: 2,
            ..Bounds::default()
        }
    }

    #[test]
    fn two_restored_voters_lose_only_what_the_third_lacks() {
        holds(
            Voters::new(two_restored(), None),
            &[Situation::LostWithoutEvidence],
        );
    }

    #[test]
    fn each_rule_is_needed() {
        let mut unrefuted = Vec::new();
        for (rule, bounds, harm) in [
            (Rule::LeaderRemembers, restore(), Harm::FalseMatch),
            (Rule::CallAtStart, restore(), Harm::FalseZeroLoss),
            (Rule::CallBeforeVote, revert(), Harm::FalseZeroLoss),
            (Rule::CallBeforeEntries, revert(), Harm::FalseZeroLoss),
            (Rule::VoteForNewest, restore(), Harm::FalseZeroLoss),
            (Rule::StandOnlyIfNewest, restore(), Harm::FalseZeroLoss),
            (Rule::TakeHighestTerm, restore(), Harm::FalseZeroLoss),
            (Rule::LeaderBehindResigns, revert(), Harm::FalseZeroLoss),
            (Rule::NoteElection, restore(), Harm::FalseZeroLoss),
            (Rule::NoteCommit, restore(), Harm::FalseZeroLoss),
            (Rule::KeepCommitted, restore(), Harm::OldCopiedOverNew),
            (Rule::CompareDigest, restore(), Harm::FalseMatch),
        ] {
            print!("without {rule:?}: ");
            if first_harm(Voters::new(bounds, Some(rule))) != Some(harm) {
                unrefuted.push(rule);
            }
        }
        assert_eq!(unrefuted, []);
    }
}
