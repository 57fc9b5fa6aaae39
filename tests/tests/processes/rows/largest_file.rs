//! Row 14 without a full disk: a volume's file has the largest size that its file system allows.

use crate::processes::rounds::{DEMO, SOON};
use tests::cluster::{Cluster, Options};
use tests::nbd::RequestError;
use tests::tool::run;
use tests::{Node, verify};

const ENOSPC: u32 = 28;

#[test]
fn row_14_a_file_that_cannot_grow_refuses_new_data_and_serves_the_rest() {
    let cluster = Cluster::start(&Options {
        timing: tests::cluster::config::Timing::USUAL,
        ..Options::with_volume(1 << 30)
    });
    for node in [Node::A1, Node::B1] {
        let process = cluster.process_id(node).to_string();
        run(
            "prlimit",
            &["--pid", &process, &format!("--fsize={}", 96 << 20)],
        );
    }
    let mut session = verify::open(&cluster.nbd(Node::A1), DEMO, SOON);
    let refused = (0..1024).find_map(|extent| session.write(extent << 20, &[1; 4096]).err());
    assert!(
        matches!(refused, Some(RequestError::Answered(ENOSPC))),
        "{refused:?}"
    );
    session.write(0, &[2; 4096]).expect("it is overwritten");
    let mut block = [0; 4096];
    session.read(0, &mut block).expect("it is read");
    assert_eq!(block, [2; 4096]);
}
