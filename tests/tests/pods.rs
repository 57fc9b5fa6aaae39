//! The Helm chart, and two Kubernetes clusters with real kubelets and pods. Only `./test --long` runs the kubelets.

mod kubelets;
mod templates;
