//! Checks in advance whether the API server would allow a request, with access reviews and dry runs.

use crate::error::{ErrorCause, KubeError, status_code};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};
use kube::api::{Api, PostParams};
use kube::{Client, Resource};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;

/// An RBAC permission: a verb on a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Permission {
    /// The RBAC verb, such as `get` or `create`.
    pub verb: &'static str,
    /// The API group; empty for pods, nodes and other core objects.
    pub group: String,
    /// The plural name of the kind, with the subresource if there is one: `pods`, `deployments/scale`.
    pub resource: String,
    /// `None` means all namespaces, or a cluster-scoped resource.
    pub namespace: Option<String>,
    /// The name of one object. `None` means all objects.
    pub name: Option<String>,
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb, self.resource)?;
        if !self.group.is_empty() {
            write!(f, ".{}", self.group)?;
        }
        if let Some(name) = &self.name {
            write!(f, " {name}")?;
        }
        if let Some(namespace) = &self.namespace {
            write!(f, " in namespace {namespace}")?;
        }
        Ok(())
    }
}

impl Permission {
    /// Pass `None` as the namespace for all namespaces, or for a cluster-scoped resource.
    pub fn new(verb: &'static str, group: &str, resource: &str, namespace: Option<&str>) -> Self {
        let namespace = namespace.map(str::to_owned);
        Self { verb, group: group.to_owned(), resource: resource.to_owned(), namespace, name: None }
    }

    /// Limits the permission to the object with this name.
    #[must_use]
    pub fn named(self, name: &str) -> Self {
        Self { name: Some(name.to_owned()), ..self }
    }
}

/// Checks each permission with a SelfSubjectAccessReview, which every account may create. `source` names the file that
/// grants the permissions, for the error message.
///
/// # Errors
/// Some permissions are missing, and the message lists all of them. Fails also if a review cannot be created.
pub async fn require_permissions(
    client: &Client,
    permissions: Vec<Permission>,
    source: &str,
) -> Result<(), KubeError> {
    let reviews: Api<SelfSubjectAccessReview> = Api::all(client.clone());
    let mut denied = Vec::new();
    for permission in permissions {
        let response = reviews.create(&PostParams::default(), &access_review(&permission)).await;
        let response = response
            .map_err(|error| KubeError::new("check the permissions", &error, "to create access reviews"))?;
        if !response.status.is_some_and(|status| status.allowed) {
            denied.push(permission.to_string());
        }
    }
    if denied.is_empty() {
        return Ok(());
    }
    let message = format!("Ostler may not {}; grant it the permissions in {source}", denied.join(", "));
    Err(KubeError { cause: ErrorCause::Permission, message })
}

/// Creates an empty object as a dry run. Unlike an access review, this also finds a missing namespace, an exhausted
/// quota or an admission rule.
///
/// # Errors
/// The object does not exist, and could not be created.
pub async fn try_create<K>(client: &Client, namespace: &str, name: &str) -> Result<(), kube::Error>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + Default
        + fmt::Debug
        + Serialize
        + DeserializeOwned,
{
    let mut object = K::default();
    object.meta_mut().name = Some(name.to_owned());
    let params = PostParams { dry_run: true, ..PostParams::default() };
    match Api::<K>::namespaced(client.clone(), namespace).create(&params, &object).await {
        Err(error) if status_code(&error) != Some(409) => Err(error),
        _ => Ok(()),
    }
}

fn access_review(permission: &Permission) -> SelfSubjectAccessReview {
    let (resource, subresource) = match permission.resource.split_once('/') {
        Some((resource, subresource)) => (resource, Some(subresource.to_owned())),
        None => (permission.resource.as_str(), None),
    };
    let attributes = ResourceAttributes {
        verb: Some(permission.verb.to_owned()),
        group: Some(permission.group.clone()),
        resource: Some(resource.to_owned()),
        subresource,
        namespace: permission.namespace.clone(),
        name: permission.name.clone(),
        ..ResourceAttributes::default()
    };
    let spec = SelfSubjectAccessReviewSpec { resource_attributes: Some(attributes), ..Default::default() };
    SelfSubjectAccessReview { spec, ..SelfSubjectAccessReview::default() }
}
