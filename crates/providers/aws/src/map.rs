//! Instances and announced ends, as AWS describes them. Pure.

use crate::launch::OWN_TAGS;
use ostler_catalogue::{Capacity, Identity};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, EndNotice, LaunchToken, Millis, NodeKind, OfferingId, Timestamp,
    WorkloadId,
};
use ostler_provider::{Listing, tags};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

/// The tag with which AWS marks the instances of an Auto Scaling group.
pub(crate) const GROUP: &str = "aws:autoscaling:groupName";
/// For this long, a new instance of an Auto Scaling group waits for the launch that it came for. Launches are repeated within minutes.
pub(crate) const EXPECTED: Millis = Millis::secs(600);
/// A spot instance runs this long after its interruption is announced.
const SPOT_NOTICE_MS: u64 = 120_000;

/// One page of a list, whatever it lists.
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

/// Instances that were launched together. It is also the answer to a launch.
#[derive(Debug, Deserialize)]
pub(crate) struct Reservation {
    #[serde(rename = "instancesSet")]
    pub(crate) instances: Set<Instance>,
}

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
    /// Its number among the instances of its launch.
    #[serde(default)]
    pub(crate) ami_launch_index: usize,
    #[serde(default)]
    tag_set: Set<Tag>,
}

/// Why an instance has ended.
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
    /// What Kubernetes calls the provider's id of a node.
    pub(crate) fn id(&self) -> CloudId {
        CloudId::new(format!("aws:///{}/{}", self.placement.availability_zone, self.instance_id))
    }

    pub(crate) fn is_spot(&self) -> bool {
        self.instance_lifecycle.as_deref() == Some("spot")
    }

    /// What was launched.
    pub(crate) fn identity(&self) -> Identity {
        Identity {
            instance_type: self.instance_type.clone(),
            capacity: if self.is_spot() { Capacity::Spot } else { Capacity::OnDemand },
            zone: self.placement.availability_zone.clone(),
        }
    }

    /// `None` once it has ended.
    pub(crate) fn phase(&self) -> Option<CloudPhase> {
        match self.instance_state.name.as_str() {
            "terminated" => None,
            "pending" => Some(CloudPhase::Pending),
            "shutting-down" => Some(CloudPhase::Stopping),
            // One that somebody stopped exists, and costs money, until it is terminated.
            _ => Some(CloudPhase::Running),
        }
    }

    /// A call that launched several instances has listed in some tags what belongs to each.
    fn tags(&self) -> BTreeMap<String, String> {
        let own = |tag: &Tag| match tag.value.split(' ').nth(self.ami_launch_index) {
            Some(own) if OWN_TAGS.contains(&tag.key.as_str()) => own.to_owned(),
            _ => tag.value.clone(),
        };
        self.tag_set.item.iter().map(|tag| (tag.key.clone(), own(tag))).collect()
    }

    fn tag(&self, key: &str) -> Option<&str> {
        self.tag_set.item.iter().find(|tag| tag.key == key).map(|tag| tag.value.as_str())
    }

    /// Its Auto Scaling group.
    pub(crate) fn group(&self) -> Option<&str> {
        self.tag(GROUP)
    }

    pub(crate) fn token(&self) -> Option<LaunchToken> {
        self.tags().remove(tags::TOKEN).map(LaunchToken::new)
    }

    pub(crate) fn is_of(&self, site: &str) -> bool {
        self.tag(tags::SITE) == Some(site)
    }

    pub(crate) fn launched_at(&self) -> Option<Timestamp> {
        self.launch_time.as_deref().and_then(time)
    }

    fn age(&self, now: Timestamp) -> Millis {
        self.launched_at().map_or(Millis(0), |at| now.since(at))
    }

    /// `None` if it has ended or is none of ours.
    fn machine(&self, ours: &Ours<'_>, notice: Option<&EndNotice>) -> Option<Result<CloudInstance, String>> {
        let phase = self.phase()?;
        let named_for = self.group().and_then(|group| ours.groups.get(group));
        let machine = |workload: WorkloadId, pool: OfferingId, launched_for, kind| CloudInstance {
            id: self.id(),
            in_named_group: named_for.is_some_and(|named| named.0 == workload && named.1 == pool),
            workload,
            pool,
            launched_for,
            kind,
            phase,
            created_at: self.launched_at(),
            address: self.private_ip_address.clone().unwrap_or_default(),
            notice: notice.cloned(),
            slice: None,
            joined_as: None,
            outdated: None,
            cannot_end: None,
        };
        let is_unclaimed = self.age(ours.now) >= EXPECTED || ours.adopted.contains(&self.id());
        match tags::read(ours.site, &self.tags()) {
            Some(Ok(tagged)) => {
                let launched_for = Some(tagged.launched_for);
                Some(Ok(machine(tagged.workload, tagged.pool, launched_for, tagged.kind)))
            }
            Some(Err(reason)) => Some(Err(format!("instance {}: {reason}", self.instance_id))),
            // Somebody else has raised the size of the group, or the launch was given up or could not tag it.
            None if self.tag(tags::SITE).is_none() && is_unclaimed => {
                let (workload, pool) = named_for?.clone();
                Some(Ok(machine(workload, pool, None, NodeKind::Worker)))
            }
            None => None,
        }
    }
}

/// What makes an instance ours.
pub(crate) struct Ours<'a> {
    pub(crate) site: &'a str,
    /// Auto Scaling groups, and for which pool each of them is.
    pub(crate) groups: &'a BTreeMap<String, (WorkloadId, OfferingId)>,
    /// Members of these groups that no launch will take.
    pub(crate) adopted: &'a BTreeSet<CloudId>,
    pub(crate) now: Timestamp,
}

/// The last part of a machine's id; `None` if that cannot be an instance.
pub(crate) fn instance_id(id: &CloudId) -> Option<&str> {
    id.as_str().rsplit('/').next().filter(|id| id.starts_with("i-"))
}

pub(crate) fn listing(
    ours: &Ours<'_>,
    instances: &[Instance],
    notices: &BTreeMap<String, EndNotice>,
) -> Listing {
    let mut listing = Listing::default();
    for instance in instances {
        match instance.machine(ours, notices.get(&instance.instance_id)) {
            Some(Ok(machine)) => listing.instances.push(machine),
            Some(Err(reason)) => listing.skipped.push(reason),
            None => {}
        }
    }
    listing.instances.sort_by(|a, b| (a.created_at, &a.id).cmp(&(b.created_at, &b.id)));
    // If Ostler was killed during a launch, repeating it may have made a second instance of another type. It is kept, but as a machine of
    // its own, so it ends when it is not needed.
    let mut seen = BTreeSet::new();
    for machine in &mut listing.instances {
        machine.launched_for.take_if(|launch| !seen.insert(launch.clone()));
    }
    listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
    listing
}

/// A spot instance that AWS takes back.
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
    pub(crate) fn notice(self) -> Option<(String, EndNotice)> {
        let announced = self.status.update_time.as_deref().and_then(time);
        let at = announced.map(|at| Timestamp(at.0 + SPOT_NOTICE_MS));
        Some((self.instance_id?, EndNotice { at, reason: "spot interruption".to_owned(), is_request: false }))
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

/// Events that end an instance. One that is rebooted comes back.
pub(crate) const ENDS: [&str; 2] = ["instance-retirement", "instance-stop"];

impl Status {
    pub(crate) fn notice(self) -> Option<(String, EndNotice)> {
        // Events that are over stay in the list for a week.
        let is_over = |event: &Event| {
            ["[Completed]", "[Canceled]"].iter().any(|word| event.description.starts_with(word))
        };
        let ends = |event: &&Event| ENDS.contains(&event.code.as_str()) && !is_over(event);
        let event = self.events_set.item.iter().find(ends)?;
        let at = event.not_before.as_deref().and_then(time);
        Some((self.instance_id, EndNotice { at, reason: event.code.replace('-', " "), is_request: false }))
    }
}

pub(crate) fn time(text: &str) -> Option<Timestamp> {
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
    fn instances_become_machines() {
        let page = [
            instance("i-1", "running", &TAGS),
            instance("i-2", "terminated", &TAGS),
            instance("i-3", "pending", &TAGS),
            instance("i-4", "running", &TAGS[..3]),
            instance("i-5", "running", &[("Name", "")]),
            instance("i-6", "running", &[(GROUP, "workers")]),
            instance("i-7", "running", &[(GROUP, "of others")]),
        ];
        let page = format!(
            "<DescribeInstancesResponse><requestId>x</requestId><reservationSet>{}</reservationSet><nextToken/>\
             </DescribeInstancesResponse>",
            page.concat()
        );
        let page: Page<Reservation> = from_str(&page).expect("it is valid");
        assert_eq!(page.next_token.unwrap_or_default(), "");
        let instances: Vec<_> = page.items.item.into_iter().flat_map(|all| all.instances.item).collect();
        let notice = EndNotice { at: None, reason: "spot interruption".into(), is_request: false };
        let groups = BTreeMap::from([("workers".to_owned(), ("w".into(), "grouped".into()))]);
        let ours = Ours {
            site: "here",
            groups: &groups,
            adopted: &BTreeSet::new(),
            now: Timestamp(1_797_501_600_000 + EXPECTED.0),
        };
        let listing = listing(&ours, &instances, &BTreeMap::from([("i-1".to_owned(), notice)]));
        expect![[r#"
            Listing {
                instances: [
                    CloudInstance {
                        id: "aws:///eu-central-1a/i-1",
                        workload: "w",
                        pool: "p",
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
                            EndNotice {
                                at: None,
                                reason: "spot interruption",
                                is_request: false,
                            },
                        ),
                        slice: None,
                        in_named_group: false,
                        joined_as: None,
                        cannot_end: None,
                        outdated: None,
                    },
                    CloudInstance {
                        id: "aws:///eu-central-1a/i-3",
                        workload: "w",
                        pool: "p",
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
                        cannot_end: None,
                        outdated: None,
                    },
                    CloudInstance {
                        id: "aws:///eu-central-1a/i-6",
                        workload: "w",
                        pool: "grouped",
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
                        cannot_end: None,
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
                    EndNotice {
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
                    EndNotice {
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
