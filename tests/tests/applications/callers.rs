//! The CSI driver under the call sequences of Ramen, Velero and KubeVirt. Pods are placed by the real scheduler.

mod kubevirt;
mod ramen;
pub mod region;
mod velero;
