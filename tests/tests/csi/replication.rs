//! The calls that the csi-addons controller makes for a VolumeReplication (`volumereplication_controller.go` in kubernetes-csi-addons).

use crate::csi::requests::{SOON, map};
use isthmus_csi_interface::addons::replication::controller_client::ControllerClient;
use isthmus_csi_interface::addons::replication::get_volume_replication_info_response::Status as Health;
use isthmus_csi_interface::addons::replication::replication_source::{
    Type, VolumeGroupSource, VolumeSource,
};
use isthmus_csi_interface::addons::replication::*;
use tests::csi::Driver;
use tests::patience::wait_until;
use tonic::transport::Channel;
use tonic::{Code, Status};

/// A VolumeReplication in one Kubernetes cluster.
pub struct Resource<'a> {
    driver: &'a Driver,
    source: Option<ReplicationSource>,
}

impl<'a> Resource<'a> {
    fn new(driver: &'a Driver, source: Type) -> Resource<'a> {
        Resource {
            driver,
            source: Some(ReplicationSource {
                r#type: Some(source),
            }),
        }
    }

    pub fn of_group(driver: &'a Driver, id: &str) -> Resource<'a> {
        let volume_group_id = id.to_owned();
        Resource::new(
            driver,
            Type::Volumegroup(VolumeGroupSource { volume_group_id }),
        )
    }

    pub fn of_volume(driver: &'a Driver, id: &str) -> Resource<'a> {
        Resource::new(
            driver,
            Type::Volume(VolumeSource {
                volume_id: id.to_owned(),
            }),
        )
    }

    fn client(&self) -> ControllerClient<Channel> {
        ControllerClient::new(self.driver.channel())
    }

    pub fn promote(&self, force: bool) -> Result<(), Status> {
        let request = PromoteVolumeRequest {
            force,
            replication_source: self.source.clone(),
            ..Default::default()
        };
        self.driver
            .run(self.client().promote_volume(request))
            .map(drop)
    }

    pub fn demote(&self) -> Result<(), Status> {
        let request = DemoteVolumeRequest {
            replication_source: self.source.clone(),
            ..Default::default()
        };
        self.driver
            .run(self.client().demote_volume(request))
            .map(drop)
    }

    pub fn resync(&self, force: bool) -> Result<bool, Status> {
        let request = ResyncVolumeRequest {
            force,
            replication_source: self.source.clone(),
            ..Default::default()
        };
        self.driver
            .run(self.client().resync_volume(request))
            .map(|it| it.into_inner().ready)
    }

    pub fn info(&self) -> Result<GetVolumeReplicationInfoResponse, Status> {
        let request = GetVolumeReplicationInfoRequest {
            replication_source: self.source.clone(),
            ..Default::default()
        };
        self.driver
            .run(self.client().get_volume_replication_info(request))
            .map(tonic::Response::into_inner)
    }

    /// `replicationState: primary`. Returns whether the controller had to use force.
    pub fn make_primary(&self) -> bool {
        let parameters = map(&[("schedulingInterval", "1h")]);
        let request = EnableVolumeReplicationRequest {
            parameters,
            replication_source: self.source.clone(),
            ..Default::default()
        };
        let mut is_forced = false;
        for _ in 0..2 {
            self.driver
                .done(self.client().enable_volume_replication(request.clone()));
            if let Err(error) = self.promote(false) {
                assert_eq!(error.code(), Code::FailedPrecondition, "{error}");
                self.promote(true).unwrap();
                is_forced = true;
            }
        }
        is_forced
    }

    /// `replicationState: secondary`. Ramen sets `autoResync` after a failover.
    pub fn make_secondary(&self, auto_resync: bool) {
        self.demote().unwrap();
        wait_until("the secondary is ready", SOON, || {
            self.demote().unwrap();
            self.resync(auto_resync).unwrap().then_some(())
        });
    }

    pub fn until_protected(&self) {
        let info = wait_until("the peer has a point", SOON, || {
            Some(self.info().unwrap()).filter(|it| it.status() == Health::Healthy)
        });
        assert!(info.last_sync_time.is_some());
    }

    pub fn delete(&self) {
        let request = DisableVolumeReplicationRequest {
            replication_source: self.source.clone(),
            ..Default::default()
        };
        for _ in 0..2 {
            self.driver
                .done(self.client().disable_volume_replication(request.clone()));
        }
    }
}
