use crate::cluster::formed;
use crate::domains::reports;
use isthmus_catalog::{Command, ReplicaCommand};
use isthmus_control::ReplicaReport;
use isthmus_control::places::removal;
use isthmus_engine::{NodeId, VolumeId};

#[test]
fn a_removal_counts_only_on_whole_replicas_on_sound_disks() {
    let (volume, node, other) = (VolumeId(1), NodeId(1), NodeId(2));
    for (is_whole, has_fault, counted) in [
        (true, false, Some(other)),
        (false, false, None),
        (true, true, None),
    ] {
        let mut reports = reports(&[2, 3]);
        let replica = ReplicaReport {
            is_whole,
            has_fault,
            ..ReplicaReport::default()
        };
        reports.get_mut(&other).unwrap().replicas = [(volume, replica)].into();
        let answering = counted.into_iter().collect();
        assert_eq!(
            removal(&formed(), &reports, volume, node),
            Command::Replica(ReplicaCommand::Remove {
                volume,
                node,
                answering
            })
        );
    }
}
