//! Two Kubernetes clusters with real kubelets and pods, over one storage cluster. Only `./test --long` runs this.

mod kubelets;
