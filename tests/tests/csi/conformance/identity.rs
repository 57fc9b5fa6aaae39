//! Who the driver is.

use super::Suite;
use isthmus_csi_interface::v1::plugin_capability::service::Type as Service;
use isthmus_csi_interface::v1::plugin_capability::{Type, volume_expansion};
use isthmus_csi_interface::v1::*;

pub fn cases(suite: &Suite<'_>) {
    for driver in [suite.node, suite.controller] {
        suite.case("plugin capabilities are known ones", |_| {
            let request = GetPluginCapabilitiesRequest {};
            let answer = driver.done(driver.identity().get_plugin_capabilities(request));
            for capability in answer.capabilities {
                match capability.r#type.expect("a kind of capability") {
                    Type::Service(service) => assert_ne!(service.r#type(), Service::Unknown),
                    Type::VolumeExpansion(expansion) => {
                        assert_eq!(expansion.r#type(), volume_expansion::Type::Online);
                    }
                }
            }
        });
        suite.case("a probe is answered", |_| {
            let answer = driver.done(driver.identity().probe(ProbeRequest {}));
            assert_eq!(answer.ready, Some(true));
        });
        suite.case("the name is a domain name", |_| {
            let answer = driver.done(driver.identity().get_plugin_info(GetPluginInfoRequest {}));
            let name = answer.name.as_bytes();
            let inside = |byte: &u8| byte.is_ascii_alphanumeric() || b"-.".contains(byte);
            assert!((2..=63).contains(&name.len()) && name.iter().all(inside));
            assert!(name[0].is_ascii_alphabetic() && name[name.len() - 1].is_ascii_alphabetic());
        });
    }
}
