//! kube's finalizer helper, with two additions.
//!
//! An object that has ended loses its finalizer before it is deleted, so that its deletion needs no operator. And the helper needs the
//! right to patch, which the roles of 0.3 lack for stork's kinds.

use super::{Next, Reconciler};
use crate::workers::RETRY_AFTER;
use isthmus_resources::Error;
use isthmus_resources::cluster::edit;
use isthmus_resources::kind::Kind;
use kube::api::{Patch, PatchParams};
use kube::runtime::controller::Action;
use kube::runtime::finalizer::{self, Event};
use kube::{Api, ResourceExt};
use serde_json::json;
use std::sync::Arc;

/// A reconciler's finalizer.
#[derive(Clone, Copy, Debug)]
pub struct Finalizer {
    /// As it stands in the object.
    pub name: &'static str,
    /// Whether the object needs it now.
    pub is_wanted: bool,
}

impl Finalizer {
    /// Whether the object has this finalizer.
    pub fn is_on(name: &str, object: &impl ResourceExt) -> bool {
        object.finalizers().iter().any(|it| it == name)
    }

    /// Whether it is neither to be added nor to be removed.
    pub(super) fn is_settled(self, object: &impl Kind) -> bool {
        let is_wanted = self.is_wanted && object.meta().deletion_timestamp.is_none();
        Finalizer::is_on(self.name, object) == is_wanted
    }

    /// Adds the finalizer, or reconciles the object, or finalizes it.
    pub(super) async fn guard<R: Reconciler>(
        self,
        api: &Api<R::Object>,
        reconciler: &mut R,
        object: R::Object,
    ) -> Result<Next, Error> {
        if !self.is_wanted {
            if !Finalizer::is_on(self.name, &object) {
                return reconciler.reconcile(object).await;
            }
            return match reconciler.finalize(object.clone()).await? {
                Next::Done => self.set(api, &object, false).await,
                later => Ok(later),
            };
        }
        let mut outcome = Ok(Next::within(RETRY_AFTER));
        let handle = async |event: Event<R::Object>| {
            outcome = match event {
                Event::Apply(it) => reconciler.reconcile(Arc::unwrap_or_clone(it)).await,
                Event::Cleanup(it) => reconciler.finalize(Arc::unwrap_or_clone(it)).await,
            };
            // Only an error makes the helper keep the finalizer.
            match outcome {
                Ok(Next::Done) => Ok(Action::await_change()),
                _ => Err(std::fmt::Error),
            }
        };
        match finalizer::finalizer(api, self.name, Arc::new(object.clone()), handle).await {
            Err(finalizer::Error::AddFinalizer(_)) => self.set(api, &object, true).await,
            Err(finalizer::Error::RemoveFinalizer(_)) => self.set(api, &object, false).await,
            _ => outcome,
        }
    }

    async fn set<K: Kind>(self, api: &Api<K>, object: &K, is_on: bool) -> Result<Next, Error> {
        let change = |it: &mut K| {
            if it.uid() == object.uid() {
                it.finalizers_mut().retain(|name| name != self.name);
                it.finalizers_mut()
                    .extend(is_on.then(|| self.name.to_owned()));
            }
        };
        let (name, mut newest) = (object.name_any(), api.get(&object.name_any()).await?);
        change(&mut newest);
        let metadata = json!({"resourceVersion": newest.resource_version(), "finalizers": newest.finalizers()});
        let patch = Patch::Merge(json!({"metadata": metadata}));
        let patched = api.patch(&name, &PatchParams::default(), &patch).await;
        match patched.map_err(Error::from) {
            Err(error) if error.code() == Some(403) => edit(api, &name, change).await?,
            patched => patched?,
        };
        Ok(Next::within(RETRY_AFTER))
    }
}
