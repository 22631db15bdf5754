//! What the API server would allow.

use crate::error::{Cause, KubeError, status};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};
use kube::api::{Api, PostParams};
use kube::{Client, Resource};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;

/// Something that RBAC must allow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Permission {
    /// `get`, `create` …
    pub verb: &'static str,
    /// The API group; empty for pods, nodes and other core objects.
    pub group: String,
    /// The plural name of the kind, with the subresource if there is one: `pods`, `deployments/scale`.
    pub resource: String,
    /// `None`: in all namespaces, or of a kind that has none.
    pub namespace: Option<String>,
    /// `None`: for all objects.
    pub name: Option<String>,
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb, self.resource)?;
        if !self.group.is_empty() {
            write!(f, ".{}", self.group)?;
        }
        self.name.iter().try_for_each(|name| write!(f, " {name}"))?;
        self.namespace.iter().try_for_each(|namespace| write!(f, " in namespace {namespace}"))
    }
}

impl Permission {
    /// `None` for the namespace: in all of them, or of a kind that has none.
    pub fn new(verb: &'static str, group: &str, resource: &str, namespace: Option<&str>) -> Self {
        let namespace = namespace.map(str::to_owned);
        Self { verb, group: group.to_owned(), resource: resource.to_owned(), namespace, name: None }
    }

    /// The same for one object.
    #[must_use]
    pub fn named(self, name: &str) -> Self {
        Self { name: Some(name.to_owned()), ..self }
    }
}

/// Asks whether all of `wanted` is allowed. Every account may ask this. `source` is the file that lists the permissions for users.
///
/// # Errors
/// Some are missing, and the message names them all. Or the API server does not answer.
pub async fn require(client: &Client, wanted: Vec<Permission>, source: &str) -> Result<(), KubeError> {
    let reviews: Api<SelfSubjectAccessReview> = Api::all(client.clone());
    let mut denied = Vec::new();
    for permission in wanted {
        let answer = reviews.create(&PostParams::default(), &review(&permission)).await;
        let answer = answer
            .map_err(|error| KubeError::new("check the permissions", &error, "to create access reviews"))?;
        if !answer.status.is_some_and(|status| status.allowed) {
            denied.push(permission.to_string());
        }
    }
    if denied.is_empty() {
        return Ok(());
    }
    let message = format!("Ostler may not {}; grant it the permissions in {source}", denied.join(", "));
    Err(KubeError { cause: Cause::Permission, message })
}

/// Creates an empty object as a dry run, which also finds a missing namespace, a quota or an admission rule.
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
        Err(error) if status(&error) != Some(409) => Err(error),
        _ => Ok(()),
    }
}

fn review(permission: &Permission) -> SelfSubjectAccessReview {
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
