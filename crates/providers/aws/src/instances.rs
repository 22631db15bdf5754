//! Parses EC2's descriptions of instances and events, and converts them to machines and termination notices.
//!
//! A *site* is one installation of Ostler, and a *machine* is an instance that this site manages. Its tags name its
//! *workload* (the cluster that it joins), its *offering* (its kind of machine in a pool) and its launch. A launch in
//! an Auto Scaling group *claims* a new instance by giving it these tags.

use crate::launch::PER_INSTANCE_TAGS;
use ostler_catalogue::{CapacityType, Identity};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, LaunchToken, Millis, NodeKind, OfferingId, TerminationNotice,
    Timestamp, WorkloadId,
};
use ostler_provider::{Listing, tags};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

/// The tag with which AWS marks the instances of an Auto Scaling group.
pub(crate) const GROUP_TAG: &str = "aws:autoscaling:groupName";
/// How long a new, untagged instance of an Auto Scaling group is reserved for a launch to claim. After that it is
/// listed as a machine without a launch. A retry of a launch comes within minutes.
pub(crate) const CLAIM_WINDOW: Millis = Millis::secs(600);
/// The time from a spot interruption notice until the interruption.
const SPOT_NOTICE_MS: u64 = 120_000;

/// One page of the response to any of EC2's `Describe…` calls that Ostler makes.
#[derive(Debug, Deserialize)]
#[serde(bound = "T: Deserialize<'de>")]
pub(crate) struct Page<T> {
    #[serde(rename = "nextToken")]
    pub(crate) next_token: Option<String>,
    #[serde(
        alias = "instanceStatusSet",
        alias = "instanceTypeOfferingSet",
        alias = "instanceTypeSet",
        alias = "launchTemplateVersionSet",
        alias = "reservationSet",
        alias = "spotInstanceRequestSet",
        alias = "spotPriceHistorySet",
        alias = "subnetSet"
    )]
    pub(crate) items: Set<T>,
}

/// A list in an EC2 response, which is a sequence of `<item>` elements.
#[derive(Debug, Clone, Deserialize)]
#[serde(bound = "T: Deserialize<'de>")]
pub(crate) struct Set<T> {
    #[serde(default = "Vec::new")]
    pub(crate) item: Vec<T>,
}

impl<T> Default for Set<T> {
    fn default() -> Self {
        Self { item: Vec::new() }
    }
}

/// Instances that were launched in one call. This is also the response of `RunInstances`.
#[derive(Debug, Deserialize)]
pub(crate) struct Reservation {
    #[serde(rename = "instancesSet")]
    pub(crate) instances: Set<Instance>,
}

/// An instance, as `DescribeInstances` and `RunInstances` report it.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Instance {
    pub(crate) instance_id: String,
    #[serde(default)]
    instance_type: String,
    #[serde(default)]
    instance_state: State,
    #[serde(default)]
    placement: Placement,
    private_ip_address: Option<String>,
    launch_time: Option<String>,
    instance_lifecycle: Option<String>,
    #[serde(default)]
    pub(crate) state_reason: StateReason,
    /// The instance's position among the instances of its `RunInstances` call, from 0.
    #[serde(default)]
    pub(crate) ami_launch_index: usize,
    #[serde(default)]
    tag_set: Set<Tag>,
}

/// The reason for an instance's last change of state, such as its termination.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct StateReason {
    pub(crate) code: String,
    pub(crate) message: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
struct State {
    name: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Placement {
    availability_zone: String,
}

#[derive(Debug, Clone, Deserialize)]
struct Tag {
    key: String,
    #[serde(default)]
    value: String,
}

impl Instance {
    /// The machine's id, in the format of `spec.providerID` of a Kubernetes node.
    pub(crate) fn id(&self) -> CloudId {
        CloudId::new(format!("aws:///{}/{}", self.placement.availability_zone, self.instance_id))
    }

    pub(crate) fn is_spot(&self) -> bool {
        self.instance_lifecycle.as_deref() == Some("spot")
    }

    /// The instance type, capacity type and zone, which determine the price.
    pub(crate) fn identity(&self) -> Identity {
        Identity {
            instance_type: self.instance_type.clone(),
            capacity: if self.is_spot() { CapacityType::Spot } else { CapacityType::OnDemand },
            zone: self.placement.availability_zone.clone(),
        }
    }

    /// The machine's phase, or `None` if the instance is terminated.
    pub(crate) fn phase(&self) -> Option<CloudPhase> {
        match self.instance_state.name.as_str() {
            "terminated" => None,
            "pending" => Some(CloudPhase::Pending),
            "shutting-down" => Some(CloudPhase::Stopping),
            // A stopped instance counts as running, because it exists and costs money until it is terminated.
            _ => Some(CloudPhase::Running),
        }
    }

    /// The instance's tags. All instances of one `RunInstances` call get the same tags, so each of the
    /// [`PER_INSTANCE_TAGS`] may list the values of all of them, separated by spaces. The launch index selects this
    /// instance's value.
    fn tags(&self) -> BTreeMap<String, String> {
        let own_value = |tag: &Tag| match tag.value.split(' ').nth(self.ami_launch_index) {
            Some(value) if PER_INSTANCE_TAGS.contains(&tag.key.as_str()) => value.to_owned(),
            _ => tag.value.clone(),
        };
        self.tag_set.item.iter().map(|tag| (tag.key.clone(), own_value(tag))).collect()
    }

    fn tag(&self, key: &str) -> Option<&str> {
        self.tag_set.item.iter().find(|tag| tag.key == key).map(|tag| tag.value.as_str())
    }

    /// The name of the instance's Auto Scaling group, if it has one.
    pub(crate) fn group(&self) -> Option<&str> {
        self.tag(GROUP_TAG)
    }

    pub(crate) fn token(&self) -> Option<LaunchToken> {
        self.tags().remove(tags::TOKEN).map(LaunchToken::new)
    }

    pub(crate) fn belongs_to_site(&self, site: &str) -> bool {
        self.tag(tags::SITE) == Some(site)
    }

    pub(crate) fn launched_at(&self) -> Option<Timestamp> {
        self.launch_time.as_deref().and_then(parse_time)
    }

    fn age(&self, now: Timestamp) -> Millis {
        self.launched_at().map_or(Millis(0), |at| now.since(at))
    }

    /// Converts the instance to a machine. Returns `None` if it is terminated or is not managed by this site, and
    /// `Some(Err)` if it has this site's tag but other tags are missing or invalid.
    fn to_machine(
        &self,
        context: &OwnershipContext<'_>,
        notice: Option<&TerminationNotice>,
    ) -> Option<Result<CloudInstance, String>> {
        let phase = self.phase()?;
        let group_owner = self.group().and_then(|group| context.groups.get(group));
        let machine = |workload: WorkloadId, offering: OfferingId, launched_for, kind| CloudInstance {
            id: self.id(),
            in_named_group: group_owner.is_some_and(|(group_workload, group_offering)| {
                *group_workload == workload && *group_offering == offering
            }),
            workload,
            offering,
            launched_for,
            kind,
            phase,
            created_at: self.launched_at(),
            address: self.private_ip_address.clone().unwrap_or_default(),
            notice: notice.cloned(),
            slice: None,
            joined_as: None,
            outdated: None,
            termination_blocker: None,
        };

        let is_unclaimed = self.age(context.now) >= CLAIM_WINDOW || context.adopted.contains(&self.id());
        match tags::read(context.site, &self.tags()) {
            Some(Ok(tagged)) => {
                let launched_for = Some(tagged.launched_for);
                Some(Ok(machine(tagged.workload, tagged.offering, launched_for, tagged.kind)))
            }
            Some(Err(reason)) => Some(Err(format!("instance {}: {reason}", self.instance_id))),
            // Adopt an untagged member of a configured group. Somebody else raised the group's size, or the launch was
            // abandoned or could not tag its instance.
            None if self.tag(tags::SITE).is_none() && is_unclaimed => {
                let (workload, offering) = group_owner?.clone();
                Some(Ok(machine(workload, offering, None, NodeKind::Worker)))
            }
            None => None,
        }
    }
}

/// The facts that decide whether an instance is managed by this installation of Ostler.
pub(crate) struct OwnershipContext<'a> {
    /// The name of the installation, which its instances carry in the tag [`tags::SITE`].
    pub(crate) site: &'a str,
    /// The workload and offering of each configured Auto Scaling group, by the group's name.
    pub(crate) groups: &'a BTreeMap<String, (WorkloadId, OfferingId)>,
    /// Members of the configured groups that no launch will claim.
    pub(crate) adopted: &'a BTreeSet<CloudId>,
    pub(crate) now: Timestamp,
}

/// The EC2 instance id in a machine's id, such as `i-1` in `aws:///eu-central-1a/i-1`. `None` if there is none.
pub(crate) fn instance_id(id: &CloudId) -> Option<&str> {
    id.as_str().rsplit('/').next().filter(|id| id.starts_with("i-"))
}

/// Builds the listing of this site's machines. `notices` is keyed by EC2 instance id.
pub(crate) fn listing(
    context: &OwnershipContext<'_>,
    instances: &[Instance],
    notices: &BTreeMap<String, TerminationNotice>,
) -> Listing {
    let mut listing = Listing::default();
    for instance in instances {
        match instance.to_machine(context, notices.get(&instance.instance_id)) {
            Some(Ok(machine)) => listing.instances.push(machine),
            Some(Err(reason)) => listing.skipped.push(reason),
            None => {}
        }
    }

    // If Ostler was killed during a launch, the retry may have created a second instance of another type. The oldest
    // instance keeps the launch. The others are listed without one, so they are removed once they are not needed.
    listing.instances.sort_by(|a, b| (a.created_at, &a.id).cmp(&(b.created_at, &b.id)));
    let mut claimed_launches = BTreeSet::new();
    for machine in &mut listing.instances {
        if let Some(launch) = &machine.launched_for
            && !claimed_launches.insert(launch.clone())
        {
            machine.launched_for = None;
        }
    }

    listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
    listing
}

/// The request of a spot instance that AWS has marked for interruption.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SpotRequest {
    instance_id: Option<String>,
    status: SpotStatus,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct SpotStatus {
    update_time: Option<String>,
}

impl SpotRequest {
    /// The EC2 instance id and its interruption notice, or `None` if the request has no instance.
    pub(crate) fn notice(self) -> Option<(String, TerminationNotice)> {
        let announced = self.status.update_time.as_deref().and_then(parse_time);
        let at = announced.map(|at| Timestamp(at.0 + SPOT_NOTICE_MS));
        Some((
            self.instance_id?,
            TerminationNotice { at, reason: "spot interruption".to_owned(), is_request: false },
        ))
    }
}

/// An instance with events that AWS has scheduled for it.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Status {
    instance_id: String,
    #[serde(default)]
    events_set: Set<Event>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Event {
    code: String,
    #[serde(default)]
    description: String,
    not_before: Option<String>,
}

/// The codes of scheduled events that take an instance away. Reboots are not included, since the instance comes back.
pub(crate) const TERMINATING_EVENT_CODES: [&str; 2] = ["instance-retirement", "instance-stop"];

impl Status {
    /// The EC2 instance id and a notice for its first pending retirement or stop, if it has one.
    pub(crate) fn notice(self) -> Option<(String, TerminationNotice)> {
        // Completed and cancelled events stay in the list for a week.
        let is_over = |event: &Event| {
            ["[Completed]", "[Canceled]"].iter().any(|prefix| event.description.starts_with(prefix))
        };
        let is_pending_termination =
            |event: &&Event| TERMINATING_EVENT_CODES.contains(&event.code.as_str()) && !is_over(event);
        let event = self.events_set.item.iter().find(is_pending_termination)?;
        let at = event.not_before.as_deref().and_then(parse_time);
        Some((
            self.instance_id,
            TerminationNotice { at, reason: event.code.replace('-', " "), is_request: false },
        ))
    }
}

/// Parses a timestamp in RFC 3339 format.
pub(crate) fn parse_time(text: &str) -> Option<Timestamp> {
    let time: jiff::Timestamp = text.parse().ok()?;
    u64::try_from(time.as_millisecond()).ok().map(Timestamp)
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;
    use quick_xml::de::from_str;

    fn instance(id: &str, state: &str, tags: &[(&str, &str)]) -> String {
        let tags: String = tags
            .iter()
            .map(|(key, value)| format!("<item><key>{key}</key><value>{value}</value></item>"))
            .collect();
        format!(
            "<item><reservationId>r-1</reservationId><instancesSet><item><instanceId>{id}</instanceId><instanceState>\
             <code>16</code><name>{state}</name></instanceState><launchTime>2026-12-17T10:00:00.000Z</launchTime><placement>\
             <availabilityZone>eu-central-1a</availabilityZone></placement><privateIpAddress>10.0.0.7</privateIpAddress>\
             <tagSet>{tags}</tagSet></item></instancesSet></item>"
        )
    }

    const TAGS: [(&str, &str); 7] = [
        (tags::SITE, "here"),
        (tags::WORKLOAD, "w"),
        (tags::POOL, "p"),
        (tags::INSTANCE, "i"),
        (tags::ATTEMPT, "1"),
        (tags::KIND, "worker"),
        (tags::TOKEN, "i.1"),
    ];

    #[test]
    fn instances_are_converted_to_machines() {
        let page = [
            instance("i-1", "running", &TAGS),
            instance("i-2", "terminated", &TAGS),
            instance("i-3", "pending", &TAGS),
            instance("i-4", "running", &TAGS[..3]),
            instance("i-5", "running", &[("Name", "")]),
            instance("i-6", "running", &[(GROUP_TAG, "workers")]),
            instance("i-7", "running", &[(GROUP_TAG, "of others")]),
        ];
        let page = format!(
            "<DescribeInstancesResponse><requestId>x</requestId><reservationSet>{}</reservationSet><nextToken/>\
             </DescribeInstancesResponse>",
            page.concat()
        );
        let page: Page<Reservation> = from_str(&page).expect("it is valid");
        assert_eq!(page.next_token.unwrap_or_default(), "");
        let instances: Vec<_> =
            page.items.item.into_iter().flat_map(|reservation| reservation.instances.item).collect();
        let notice = TerminationNotice { at: None, reason: "spot interruption".into(), is_request: false };
        let groups = BTreeMap::from([("workers".to_owned(), ("w".into(), "grouped".into()))]);
        let context = OwnershipContext {
            site: "here",
            groups: &groups,
            adopted: &BTreeSet::new(),
            now: Timestamp(1_797_501_600_000 + CLAIM_WINDOW.0),
        };
        let listing = listing(&context, &instances, &BTreeMap::from([("i-1".to_owned(), notice)]));
        expect![[r#"
            Listing {
                instances: [
                    CloudInstance {
                        id: "aws:///eu-central-1a/i-1",
                        workload: "w",
                        offering: "p",
                        launched_for: Some(
                            (
                                "i",
                                1,
                            ),
                        ),
                        kind: Worker,
                        phase: Running,
                        created_at: Some(
                            Timestamp(
                                1797501600000,
                            ),
                        ),
                        address: "10.0.0.7",
                        notice: Some(
                            TerminationNotice {
                                at: None,
                                reason: "spot interruption",
                                is_request: false,
                            },
                        ),
                        slice: None,
                        in_named_group: false,
                        joined_as: None,
                        termination_blocker: None,
                        outdated: None,
                    },
                    CloudInstance {
                        id: "aws:///eu-central-1a/i-3",
                        workload: "w",
                        offering: "p",
                        launched_for: None,
                        kind: Worker,
                        phase: Pending,
                        created_at: Some(
                            Timestamp(
                                1797501600000,
                            ),
                        ),
                        address: "10.0.0.7",
                        notice: None,
                        slice: None,
                        in_named_group: false,
                        joined_as: None,
                        termination_blocker: None,
                        outdated: None,
                    },
                    CloudInstance {
                        id: "aws:///eu-central-1a/i-6",
                        workload: "w",
                        offering: "grouped",
                        launched_for: None,
                        kind: Worker,
                        phase: Running,
                        created_at: Some(
                            Timestamp(
                                1797501600000,
                            ),
                        ),
                        address: "10.0.0.7",
                        notice: None,
                        slice: None,
                        in_named_group: true,
                        joined_as: None,
                        termination_blocker: None,
                        outdated: None,
                    },
                ],
                open_launches: [],
                strays: [],
                skipped: [
                    "instance i-4: tag \"ostler-attempt\" is missing",
                ],
                warnings: [],
                minimums: {},
                suspended: {},
                withheld_labels: {},
            }"#]]
        .assert_eq(&format!("{listing:#?}"));
    }

    #[test]
    fn announced_ends_are_read() {
        let requests: Page<SpotRequest> = from_str(
            "<DescribeSpotInstanceRequestsResponse><spotInstanceRequestSet><item><instanceId>i-1</instanceId><status>\
             <code>marked-for-termination</code><updateTime>2026-12-17T10:00:00.000Z</updateTime></status></item>\
             </spotInstanceRequestSet></DescribeSpotInstanceRequestsResponse>",
        )
        .expect("it is valid");
        let event = |id: &str, code: &str, description: &str| {
            format!(
                "<item><instanceId>{id}</instanceId><eventsSet><item><code>{code}</code><description>{description}</description>\
                 <notBefore>2026-12-24T10:00:00.000Z</notBefore></item></eventsSet></item>"
            )
        };
        let statuses = [
            event("i-2", "instance-retirement", "The instance is running on degraded hardware"),
            event("i-3", "instance-stop", "[Completed] The instance is running on degraded hardware"),
            event("i-4", "system-reboot", "scheduled reboot"),
        ];
        let statuses: Page<Status> = from_str(&format!(
            "<DescribeInstanceStatusResponse><instanceStatusSet>{}</instanceStatusSet></DescribeInstanceStatusResponse>",
            statuses.concat()
        ))
        .expect("it is valid");
        let requests = requests.items.item.into_iter().filter_map(SpotRequest::notice);
        let statuses = statuses.items.item.into_iter().filter_map(Status::notice);
        let notices: Vec<_> = requests.chain(statuses).collect();
        expect![[r#"
            [
                (
                    "i-1",
                    TerminationNotice {
                        at: Some(
                            Timestamp(
                                1797501720000,
                            ),
                        ),
                        reason: "spot interruption",
                        is_request: false,
                    },
                ),
                (
                    "i-2",
                    TerminationNotice {
                        at: Some(
                            Timestamp(
                                1798106400000,
                            ),
                        ),
                        reason: "instance retirement",
                        is_request: false,
                    },
                ),
            ]"#]]
        .assert_eq(&format!("{notices:#?}"));
    }

    #[test]
    fn only_instances_have_ids() {
        assert_eq!(instance_id(&"aws:///eu-central-1a/i-1".into()), Some("i-1"));
        assert_eq!(instance_id(&"i-1".into()), Some("i-1"));
        assert_eq!(instance_id(&"no-such-machine".into()), None);
    }
}
