//! Objects that are machines: pods, NodeClaims.

use crate::error::{Cause, KubeError, status};
use k8s_openapi::api::core::v1::{Event, EventSource};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp as Clock;
use kube::api::{
    Api, ApiResource, DeleteParams, DynamicObject, ListParams, ObjectMeta, PartialObjectMeta, PostParams,
    Preconditions,
};
use kube::{Client, Resource, ResourceExt};
use ostler_model::{Millis, Timestamp};
use std::fmt;

/// The label that says which Ostler an object belongs to.
pub const SITE: &str = "ostler.dev/site";
/// The annotation of a node that names the object that its machine is. Earlier releases made it a label.
pub const MACHINE: &str = "ostler.dev/machine";
/// Objects in one answer of the API server.
const PAGE: u32 = 500;

/// The objects of one kind that are machines of one site. Each is named after its launch, so a launch that is repeated finds the object of
/// the first one.
///
/// A launch is remembered for an hour after its object was deleted, by an Event that users see in `kubectl get events`.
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
    /// The machines of `site`, in a namespace unless their kind has none.
    pub fn new(client: Client, kind: ApiResource, namespace: Option<&str>, site: &str) -> Self {
        let objects = match namespace {
            Some(namespace) => Api::namespaced_with(client.clone(), namespace, &kind),
            None => Api::all_with(client.clone(), &kind),
        };
        let events = Api::namespaced(client, namespace.unwrap_or("default"));
        Self { objects, events, kind, site: site.to_owned() }
    }

    /// All of them.
    ///
    /// # Errors
    /// A page cannot be read.
    pub async fn list(&self) -> Result<Vec<DynamicObject>, kube::Error> {
        crate::list_all(&self.objects, ListParams::default().labels(&format!("{SITE}={}", self.site))).await
    }

    /// One of them.
    ///
    /// # Errors
    /// The API server refuses or does not answer.
    pub async fn get(&self, name: &str) -> Result<Option<DynamicObject>, kube::Error> {
        let is_ours = |object: &DynamicObject| object.labels().get(SITE) == Some(&self.site);
        Ok(self.objects.get_opt(name).await?.filter(is_ours))
    }

    /// Whether Ostler has deleted an object.
    ///
    /// # Errors
    /// The API server refuses or does not answer.
    pub async fn was_deleted(&self, name: &str) -> Result<bool, kube::Error> {
        Ok(self.events.get_metadata_opt(&ended(name)).await?.is_some())
    }

    /// Whether the object of a launch has been created. It may have ended since.
    ///
    /// # Errors
    /// The API server refuses or does not answer.
    pub async fn was_created(&self, name: &str) -> Result<bool, kube::Error> {
        Ok(self.was_deleted(name).await? || self.find(name).await?.is_some())
    }

    /// What others have reported about an object: the reason and the message of each event.
    ///
    /// # Errors
    /// The API server refuses or does not answer.
    pub async fn events(&self, object: &DynamicObject) -> Result<Vec<(String, String)>, kube::Error> {
        let uid = object.uid().unwrap_or_default();
        let about = ListParams::default().fields(&format!("involvedObject.uid={uid}")).limit(PAGE);
        let events = self.events.list(&about).await?.items;
        let text = |event: Event| (event.reason.unwrap_or_default(), event.message.unwrap_or_default());
        Ok(events.into_iter().map(text).collect())
    }

    /// Creates an object, unless that has been done. `false`: an object of somebody else has its name.
    ///
    /// # Errors
    /// The API server refuses or does not answer.
    pub async fn create(&self, mut object: DynamicObject) -> Result<bool, kube::Error> {
        object.labels_mut().insert(SITE.to_owned(), self.site.clone());
        match self.objects.create(&PostParams::default(), &object).await {
            Err(error) if status(&error) == Some(409) => {
                // Without an object of this name, it was another conflict, such as that of two pods over one ResourceQuota.
                let found = self.objects.get_metadata_opt(&object.name_any()).await?;
                found.map(|found| self.is_ours(&found)).ok_or(error)
            }
            created => created.map(|_| true),
        }
    }

    /// Asks whether an object would be accepted.
    ///
    /// # Errors
    /// It would not be.
    pub async fn try_out(&self, object: &DynamicObject) -> Result<(), kube::Error> {
        let params = PostParams { dry_run: true, ..PostParams::default() };
        self.objects.create(&params, object).await.map(drop)
    }

    /// Deletes exactly this machine. Other objects of the same name stay.
    ///
    /// # Errors
    /// The API server refuses or does not answer.
    pub async fn delete(&self, name: &str) -> Result<(), kube::Error> {
        let Some(object) = self.find(name).await? else { return Ok(()) };
        if object.metadata.deletion_timestamp.is_some() {
            return Ok(());
        }
        self.remember(name, &object).await?;
        let uid = object.metadata.uid.clone();
        let params = DeleteParams::default().preconditions(Preconditions { uid, resource_version: None });
        match self.objects.delete(name, &params).await {
            // Another object has its name now.
            Err(error) if matches!(status(&error), Some(404 | 409)) => Ok(()),
            deleted => deleted.map(drop),
        }
    }

    async fn find(&self, name: &str) -> Result<Option<PartialObjectMeta<DynamicObject>>, kube::Error> {
        // The API server rejects other names.
        let is_valid = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-.".contains(c);
        if name.is_empty() || name.len() > 253 || !name.chars().all(is_valid) {
            return Ok(None);
        }
        Ok(self.objects.get_metadata_opt(name).await?.filter(|object| self.is_ours(object)))
    }

    fn is_ours(&self, object: &PartialObjectMeta<DynamicObject>) -> bool {
        object.labels().get(SITE) == Some(&self.site)
    }

    /// If Events are refused for good, the machine is deleted nevertheless.
    async fn remember(
        &self,
        name: &str,
        object: &PartialObjectMeta<DynamicObject>,
    ) -> Result<(), kube::Error> {
        let now = Time(Clock::now());
        let mut about = object.object_ref(&self.kind);
        (about.api_version, about.kind) = (Some(self.kind.api_version.clone()), Some(self.kind.kind.clone()));
        let event = Event {
            metadata: ObjectMeta { name: Some(ended(name)), ..ObjectMeta::default() },
            involved_object: about,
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
            Err(error) if status(&error) != Some(409) => {
                let explained = KubeError::new("record the end of a machine", &error, "to create events");
                if matches!(explained.cause, Cause::Unreachable | Cause::Throttled) {
                    return Err(error);
                }
                tracing::warn!(name, error = %explained, "cannot record that this machine was terminated; a repeated launch could create it again");
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

fn ended(name: &str) -> String {
    format!("{name}.ostler-ended")
}

/// One of the conditions in an object's status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    /// `Some(true)` for `True`, `Some(false)` for `False`.
    pub status: Option<bool>,
    /// For programs.
    pub reason: String,
    /// For people.
    pub message: String,
    /// Since when it has this status.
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
        since: text("lastTransitionTime").parse::<Clock>().ok().map(timestamp),
    })
}

/// When an object was created.
pub fn created_at(object: &DynamicObject) -> Option<Timestamp> {
    object.creation_timestamp().map(|time| timestamp(time.0))
}

/// How long ago that was. Not negative, also if the clock of the API server is ahead.
pub fn age(object: &DynamicObject) -> Millis {
    created_at(object).map_or(Millis(0), |created_at| now().since(created_at))
}

/// The clock of this host.
pub fn now() -> Timestamp {
    timestamp(Clock::now())
}

/// Kubernetes' time as ours.
pub fn timestamp(time: Clock) -> Timestamp {
    Timestamp(u64::try_from(time.as_millisecond()).unwrap_or(0))
}
