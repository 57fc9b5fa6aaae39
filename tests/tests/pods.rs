//! Two Kubernetes clusters with real kubelets and pods, over one storage cluster. Only `./test --long` runs this.

#![allow(
    clippy::unwrap_used,
    reason = "a test may fail loudly in its helpers, too"
)]

mod kubelets;
