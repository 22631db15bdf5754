//! Support for providers whose machines are Kubernetes objects, such as pods or Karpenter's NodeClaims.
//!
//! A *site* is the name of one installation of Ostler. Each object carries it as a label, so that several installations
//! can share a cluster without touching each other's machines.

use crate::error::{ErrorCause, KubeError, status_code};
use k8s_openapi::api::core::v1::{Event, EventSource};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp as KubeTime;
use kube::api::{
    Api, ApiResource, DeleteParams, DynamicObject, ListParams, ObjectMeta, PartialObjectMeta, PostParams,
    Preconditions,
};
use kube::{Client, Resource, ResourceExt};
use ostler_model::{Millis, Timestamp};
use std::fmt;

/// The label that identifies the Ostler installation (site) to which an object belongs.
pub const SITE_LABEL: &str = "ostler.dev/site";
/// The node annotation with the name of the object that represents the node's machine. Earlier releases used a label.
pub const MACHINE_ANNOTATION: &str = "ostler.dev/machine";
/// The maximum number of Events that are read for one object.
const EVENTS_MAX: u32 = 500;

/// A client for the objects of one kind that represent the machines of one site.
///
/// Each object is named after its launch token, the idempotency key of the launch, so a repeated launch finds the
/// object of the first attempt. After a deletion, an Event serves as a tombstone for an hour, so that a late retry does
/// not create the object again. Users see it in `kubectl get events`.
#[derive(Clone)]
pub struct Machines {
    objects: Api<DynamicObject>,
    events: Api<Event>,
    kind: ApiResource,
    site: String,
}

impl fmt::Debug for Machines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Machines")
            .field("kind", &self.kind.kind)
            .field("site", &self.site)
            .finish_non_exhaustive()
    }
}

impl Machines {
    /// Pass `None` as the namespace for a cluster-scoped kind.
    pub fn new(client: Client, kind: ApiResource, namespace: Option<&str>, site: &str) -> Self {
        let objects = match namespace {
            Some(namespace) => Api::namespaced_with(client.clone(), namespace, &kind),
            None => Api::all_with(client.clone(), &kind),
        };
        let events = Api::namespaced(client, namespace.unwrap_or("default"));
        Self { objects, events, kind, site: site.to_owned() }
    }

    /// Lists the objects of this site.
    ///
    /// # Errors
    /// A page cannot be read.
    pub async fn list(&self) -> Result<Vec<DynamicObject>, kube::Error> {
        crate::list_all(&self.objects, ListParams::default().labels(&format!("{SITE_LABEL}={}", self.site)))
            .await
    }

    /// Returns the object with this name, if it exists and belongs to this site.
    ///
    /// # Errors
    /// The API server rejects a request or does not respond.
    pub async fn get(&self, name: &str) -> Result<Option<DynamicObject>, kube::Error> {
        let belongs_to_site = |object: &DynamicObject| object.labels().get(SITE_LABEL) == Some(&self.site);
        Ok(self.objects.get_opt(name).await?.filter(belongs_to_site))
    }

    /// Whether Ostler has deleted the object with this name. This is known only until its tombstone Event expires.
    ///
    /// # Errors
    /// The API server rejects a request or does not respond.
    pub async fn was_deleted(&self, name: &str) -> Result<bool, kube::Error> {
        Ok(self.events.get_metadata_opt(&tombstone_name(name)).await?.is_some())
    }

    /// Whether the object with this name has been created. It may have been deleted since.
    ///
    /// # Errors
    /// The API server rejects a request or does not respond.
    pub async fn was_created(&self, name: &str) -> Result<bool, kube::Error> {
        Ok(self.was_deleted(name).await? || self.find(name).await?.is_some())
    }

    /// Lists the Events about an object.
    ///
    /// # Errors
    /// The API server rejects a request or does not respond.
    pub async fn events(&self, object: &DynamicObject) -> Result<Vec<ObjectEvent>, kube::Error> {
        let uid = object.uid().unwrap_or_default();
        let subject = ListParams::default().fields(&format!("involvedObject.uid={uid}")).limit(EVENTS_MAX);
        let events = self.events.list(&subject).await?.items;
        let convert = |event: Event| ObjectEvent {
            reason: event.reason.unwrap_or_default(),
            message: event.message.unwrap_or_default(),
        };
        Ok(events.into_iter().map(convert).collect())
    }

    /// Creates an object with this site's label, unless it already exists. Returns false if an object that does not
    /// belong to this site has the name.
    ///
    /// # Errors
    /// The API server rejects a request or does not respond.
    pub async fn create(&self, mut object: DynamicObject) -> Result<bool, kube::Error> {
        object.labels_mut().insert(SITE_LABEL.to_owned(), self.site.clone());
        match self.objects.create(&PostParams::default(), &object).await {
            Err(error) if status_code(&error) == Some(409) => {
                // If no object has this name, the conflict had another cause, such as concurrent updates of a
                // ResourceQuota.
                let found = self.objects.get_metadata_opt(&object.name_any()).await?;
                found.map(|found| self.belongs_to_site(&found)).ok_or(error)
            }
            created => created.map(|_| true),
        }
    }

    /// Checks with a dry run whether the API server would accept an object.
    ///
    /// # Errors
    /// The API server would reject the object, or does not respond.
    pub async fn create_dry_run(&self, object: &DynamicObject) -> Result<(), kube::Error> {
        let params = PostParams { dry_run: true, ..PostParams::default() };
        self.objects.create(&params, object).await.map(drop)
    }

    /// Deletes this site's object with this name, if it exists. An object that replaces it meanwhile is not deleted.
    ///
    /// # Errors
    /// The API server rejects a request or does not respond.
    pub async fn delete(&self, name: &str) -> Result<(), kube::Error> {
        let Some(object) = self.find(name).await? else { return Ok(()) };
        if object.metadata.deletion_timestamp.is_some() {
            return Ok(());
        }

        self.create_tombstone(name, &object).await?;
        let uid = object.metadata.uid.clone();
        let params = DeleteParams::default().preconditions(Preconditions { uid, resource_version: None });
        match self.objects.delete(name, &params).await {
            // The object is already gone, and another one may have its name now.
            Err(error) if matches!(status_code(&error), Some(404 | 409)) => Ok(()),
            deleted => deleted.map(drop),
        }
    }

    /// The metadata of this site's object with this name.
    async fn find(&self, name: &str) -> Result<Option<PartialObjectMeta<DynamicObject>>, kube::Error> {
        // No object can have an invalid name, and the API server would reject the request.
        let is_valid = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-.".contains(c);
        if name.is_empty() || name.len() > 253 || !name.chars().all(is_valid) {
            return Ok(None);
        }
        Ok(self.objects.get_metadata_opt(name).await?.filter(|object| self.belongs_to_site(object)))
    }

    fn belongs_to_site(&self, object: &PartialObjectMeta<DynamicObject>) -> bool {
        object.labels().get(SITE_LABEL) == Some(&self.site)
    }

    /// Creates the Event that records a deletion. Only a transient failure is returned, so that the machine can still
    /// be deleted if Events are permanently rejected.
    async fn create_tombstone(
        &self,
        name: &str,
        object: &PartialObjectMeta<DynamicObject>,
    ) -> Result<(), kube::Error> {
        let now = Time(KubeTime::now());
        let mut subject = object.object_ref(&self.kind);
        subject.api_version = Some(self.kind.api_version.clone());
        subject.kind = Some(self.kind.kind.clone());
        let event = Event {
            metadata: ObjectMeta { name: Some(tombstone_name(name)), ..ObjectMeta::default() },
            involved_object: subject,
            type_: Some("Normal".to_owned()),
            reason: Some("Terminated".to_owned()),
            message: Some("Ostler terminated this machine".to_owned()),
            source: Some(EventSource { component: Some("ostler".to_owned()), host: None }),
            first_timestamp: Some(now.clone()),
            last_timestamp: Some(now),
            count: Some(1),
            ..Event::default()
        };
        match self.events.create(&PostParams::default(), &event).await {
            Err(error) if status_code(&error) != Some(409) => {
                let explained = KubeError::new("record the end of a machine", &error, "to create events");
                if matches!(explained.cause, ErrorCause::Unreachable | ErrorCause::Throttled) {
                    return Err(error);
                }
                tracing::warn!(name, error = %explained, "cannot record that this machine was terminated; a repeated launch could create it again");
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

fn tombstone_name(name: &str) -> String {
    format!("{name}.ostler-ended")
}

/// A Kubernetes Event about an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectEvent {
    /// The machine-readable reason, such as `InsufficientCapacityError`.
    pub reason: String,
    /// The human-readable message.
    pub message: String,
}

/// One of the conditions in an object's status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    /// `None` if the status is neither `True` nor `False`.
    pub status: Option<bool>,
    /// The machine-readable reason.
    pub reason: String,
    /// The human-readable message.
    pub message: String,
    /// The condition's `lastTransitionTime`.
    pub since: Option<Timestamp>,
}

/// The condition of this type, if the object has it.
pub fn condition(object: &DynamicObject, kind: &str) -> Option<Condition> {
    let conditions = object.data.pointer("/status/conditions")?.as_array()?;
    let found = conditions.iter().find(|condition| condition["type"] == kind)?;
    let text = |key: &str| found[key].as_str().unwrap_or_default().to_owned();
    Some(Condition {
        status: match found["status"].as_str() {
            Some("True") => Some(true),
            Some("False") => Some(false),
            _ => None,
        },
        reason: text("reason"),
        message: text("message"),
        since: text("lastTransitionTime").parse::<KubeTime>().ok().map(timestamp),
    })
}

/// When an object was created.
pub fn created_at(object: &DynamicObject) -> Option<Timestamp> {
    object.creation_timestamp().map(|time| timestamp(time.0))
}

/// The time since an object was created. It is zero if the creation time is missing, or is in the future because of
/// clock skew.
pub fn age(object: &DynamicObject) -> Millis {
    created_at(object).map_or(Millis(0), |created_at| now().since(created_at))
}

/// The current time on this host.
pub fn now() -> Timestamp {
    timestamp(KubeTime::now())
}

/// Converts a Kubernetes time to Ostler's [`Timestamp`].
pub fn timestamp(time: KubeTime) -> Timestamp {
    Timestamp(u64::try_from(time.as_millisecond()).unwrap_or(0))
}
