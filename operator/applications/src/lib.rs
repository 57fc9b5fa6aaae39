//! An application's objects in a Kubernetes cluster.
