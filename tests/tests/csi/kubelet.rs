//! Mounts that the driver finds beside its living ones: kubelet's own, and those of a device that is gone.

use crate::csi::used::{Used, text};
use isthmus_csi_interface::v1::volume_capability::access_mode::Mode;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};
use tests::tool::{attempt, run};
use tests::{Node, patience};
use tonic::Code;

/// A path that is unmounted at the end, also of a test that fails.
struct Mounted<'a>(&'a Path);

impl Drop for Mounted<'_> {
    fn drop(&mut self) {
        // It may be unmounted already.
        let _ = attempt("umount", &["--no-canonicalize", &text(self.0)]);
    }
}

#[test]
fn the_only_user_may_publish_again_beside_its_own_bind_mounts() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20));
    let driver = Driver::start(&cluster, Node::A1);
    for (id, kind) in [("block", csi::block()), ("files", csi::mounted("ext4"))] {
        let single = csi::capability(kind.access_type.unwrap(), Mode::SingleNodeSingleWriter);
        let used = Used::new(&cluster, Node::A1, id, single);
        used.create(&driver, 16 << 20);
        used.up(&driver);
        let mut source = used.target.clone();
        if source.is_dir() {
            source.push("sub-path");
            fs::write(&source, "").unwrap();
        }
        let own = used.target.with_extension("of-kubelet");
        fs::write(&own, "").unwrap();
        run("mount", &["--bind", &text(&source), &text(&own)]);
        let own = Mounted(&own);

        driver.done(driver.node().node_publish_volume(used.showing(false)));
        driver.refused(
            Code::AlreadyExists,
            driver.node().node_publish_volume(used.showing(true)),
        );
        let mut second = used.showing(false);
        second.target_path.push_str("-2");
        driver.refused(
            Code::FailedPrecondition,
            driver.node().node_publish_volume(second),
        );
        drop(own);
        used.down(&driver);
    }
}

#[test]
fn the_mounts_of_a_device_that_is_gone_show_no_other_volume_and_are_taken_away() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20));
    let driver = Driver::start(&cluster, Node::A1);
    let [gone, next] = ["gone", "next"].map(|id| Used::new(&cluster, Node::A1, id, csi::block()));
    let staged = gone.staging.join("volume");
    let _left = [Mounted(&staged), Mounted(&gone.target)];
    gone.create(&driver, 16 << 20);
    gone.up(&driver);
    let device = text(&driver.devices()[0]);
    // Where the kernel's NBD client is used, nothing here takes a device away.
    if device.starts_with("/dev/loop") {
        run("losetup", &["-d", &device]);
        patience::wait_until("the device is gone", Duration::from_secs(30), || {
            driver.devices().is_empty().then_some(())
        });
    }

    next.create(&driver, 16 << 20);
    next.up(&driver);
    let is_shared =
        gone.target.metadata().unwrap().rdev() == next.target.metadata().unwrap().rdev();
    gone.down(&driver);
    assert_eq!((is_shared, staged.exists()), (false, false));
    next.down(&driver);
}
