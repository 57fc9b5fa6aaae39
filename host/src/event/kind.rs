//! Events as labels of a metric. Operators' alerts name them: keep them.

use super::Event;

macro_rules! kinds {
    ($($variant:ident = $label:literal,)*) => {
        impl Event {
            /// All that [`Event::kind`] returns.
            pub const KINDS: &[&str] = &[$($label),*];

            /// What happened, without the particulars.
            #[must_use]
            pub fn kind(&self) -> &'static str {
                match self {
                    $(Event::$variant { .. } => $label,)*
                }
            }
        }
    };
}

kinds! {
    Serving = "serving",
    Demoted = "demoted",
    SetChanged = "set_changed",
    TooSlow = "too_slow",
    Frozen = "io_frozen",
    Thawed = "io_thawed",
    ResyncBegun = "resync_begun",
    Overwritten = "overwritten",
    OlderCopyGivenUp = "older_copy_given_up",
    FellBack = "fell_back",
    Compared =  "compared",
    Different = "different",
    DifferentFromSource = "different_from_source",
    MendedByRuling = "mended_by_ruling",
    EqualAgain = "equal_again",
    BadBlocks = "bad_blocks",
    Repaired = "repaired",
    RepairedByComparison = "repaired_by_comparison",
    NoSpace = "no_space",
    SpaceBack = "space_back",
    CheckpointFailed = "checkpoint_failed",
    Unable = "unable",
    Able = "able",
    RecordsGivenUp = "records_given_up",
    RecordsOfClosedGivenUp = "records_of_closed_given_up",
    JournalLost = "journal_lost",
    Stopped = "stopped",
    NotMade = "not_made",
    MadeAnew = "made_anew",
    NotRemoved = "not_removed",
}
