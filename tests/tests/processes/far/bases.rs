//! A far volume that is no plain copy: a stranger's, a seed, or one whose base is gone.

use super::steps::*;
use std::fs::File;
use tests::{binaries, tool};

#[test]
fn a_name_clash_is_reported_and_a_seed_or_a_lost_base_is_compared_instead_of_copied() {
    let pair = Pair::start(&Options::with_volume(16 * MIB as u64));
    let Pair { near, far } = &pair;
    write(near, Node::A1, DEMO, (0, 12 * MIB), 1);
    run(far, "create volume demo --size 16MiB");
    write(far, Node::A1, DEMO, (0, MIB), 2);
    let strangers = content(far, Node::A1, DEMO);
    protect(&pair, "--volume demo");
    for end in [near, far] {
        assert_eq!(until_problem(end, DEMO).far_point, None);
    }
    assert_eq!(content(far, Node::A1, DEMO), strangers);
    for end in [near, far] {
        run(end, "delete protection shop --force");
    }
    run(far, "delete volume demo --now");

    run(near, "create snapshot seed --volume demo");
    let file = near.folder().join("seed.stream");
    let command = |cluster: &Cluster, line: &str| {
        let mut command = tool::command(None, SOON, binaries::domain_ctl());
        let api = format!("http://{}", cluster.addresses(Node::A1).api());
        command.env("ISTHMUS_API", api).args(line.split(' '));
        command
    };
    let export = command(near, "export snapshot seed")
        .stdout(File::create(&file).unwrap())
        .status();
    let import = command(far, "import volume demo")
        .stdin(File::open(&file).unwrap())
        .status();
    assert!(export.unwrap().success() && import.unwrap().success());
    write(near, Node::A1, DEMO, (MIB, 4096), 3);
    protect(&pair, "--volume demo");
    let seeded = sync_and_compare(near, far, &[DEMO]);
    assert!(total_bytes(&seeded) < MIB, "{seeded:#?}");

    let newest = until(near, |_| true).points.pop().unwrap();
    assert_says(
        &refused(near, &format!("delete snapshot {}", newest.snapshot)),
        "protection",
    );
    let hold = format!("hold snapshot {} --tag protection", newest.snapshot);
    assert_says(&refused(near, &hold), "choose another tag");
    for point in until(near, |_| true).points {
        run(near, &format!("delete snapshot {} --force", point.snapshot));
    }
    write(near, Node::A1, DEMO, (14 * MIB, 4096), 4);
    let mut session = tests::verify::open(&near.nbd(Node::A1), DEMO, SOON);
    session.write(0, &vec![0; MIB]).unwrap();
    session.close();
    let compared = sync_and_compare(near, far, &[DEMO]);
    assert!(
        total_bytes(&compared) - total_bytes(&seeded) < 2 * MIB,
        "{compared:#?}"
    );
}
