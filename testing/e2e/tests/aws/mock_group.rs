//! An Auto Scaling group with what moto lacks: lifecycle states, warm pools, weights and cancelled activities. The stand-in follows the
//! API reference of Auto Scaling.

use std::collections::BTreeMap;

#[derive(Default)]
pub(crate) struct Group {
    pub(crate) min: usize,
    pub(crate) desired: usize,
    pub(crate) instances: Vec<Instance>,
    /// More elements of the group's description.
    pub(crate) more: &'static str,
    /// Launches end with this status, and create nothing.
    pub(crate) launches_end_as: Option<&'static str>,
    pub(crate) denied: &'static str,
    /// So many calls to tag an instance do not know it yet.
    pub(crate) unknown_for: u32,
    pub(crate) calls: Vec<String>,
}

pub(crate) struct Instance {
    state: &'static str,
    pub(crate) protected: bool,
    launched: &'static str,
    pub(crate) tags: BTreeMap<String, String>,
}

impl Group {
    /// Instances that have been there for long.
    pub(crate) fn with(states: &[&'static str]) -> Self {
        let old = |&state| Instance {
            state,
            protected: true,
            launched: "2020-01-01T00:00:00Z",
            tags: BTreeMap::new(),
        };
        let mut group = Self { instances: states.iter().map(old).collect(), ..Self::default() };
        group.desired = group.in_service();
        group
    }

    fn in_service(&self) -> usize {
        self.instances.iter().filter(|one| one.state == "InService").count()
    }

    fn instance(&mut self, id: &str) -> &mut Instance {
        &mut self.instances[id[2..].parse::<usize>().expect("an id")]
    }

    pub(crate) fn answer(&mut self, query: &BTreeMap<String, String>) -> Result<String, &'static str> {
        let action = query["Action"].as_str();
        self.calls.push(action.to_owned());
        match action {
            _ if action == self.denied => return Err("AccessDenied"),
            _ if query.contains_key("DryRun") => return Err("DryRunOperation"),
            "CreateTags" if self.unknown_for > 0 => {
                self.unknown_for -= 1;
                return Err("InvalidInstanceID.NotFound");
            }
            "DescribeAutoScalingGroups" => return Ok(self.describe()),
            "DescribeInstances" => return Ok(self.describe_instances(query)),
            "DescribeInstanceStatus" => return Ok("<instanceStatusSet/>".to_owned()),
            "DescribeSpotInstanceRequests" => return Ok("<spotInstanceRequestSet/>".to_owned()),
            "DescribeScalingActivities" => {
                let activity = self.launches_end_as.map(|status| {
                    format!("<member><StartTime>2100-01-01T00:00:00Z</StartTime><StatusCode>{status}</StatusCode><StatusMessage>no capacity</StatusMessage></member>")
                });
                return Ok(format!(
                    "<{action}Result><Activities>{}</Activities></{action}Result>",
                    activity.unwrap_or_default()
                ));
            }
            "SetDesiredCapacity" => self.desired = query["DesiredCapacity"].parse().expect("a number"),
            "TerminateInstanceInAutoScalingGroup" => {
                let decrement = usize::from(query["ShouldDecrementDesiredCapacity"] == "true");
                self.desired = self
                    .desired
                    .checked_sub(decrement)
                    .filter(|size| *size >= self.min)
                    .ok_or("ValidationError")?;
                self.instance(&query["InstanceId"]).state = "Terminating:Wait";
            }
            "CreateTags" => {
                let tags = (1..).map_while(|n| {
                    Some((
                        query.get(&format!("Tag.{n}.Key"))?.clone(),
                        query[&format!("Tag.{n}.Value")].clone(),
                    ))
                });
                self.instance(&query["ResourceId.1"]).tags.extend(tags);
            }
            "SetInstanceProtection" => {
                let ids = (1..).map_while(|n| query.get(&format!("InstanceIds.member.{n}")));
                ids.for_each(|id| self.instance(id).protected = query["ProtectedFromScaleIn"] == "true");
            }
            _ => return Err("InvalidAction"),
        }
        while self.launches_end_as.is_none() && self.in_service() < self.desired {
            let launched = "2100-01-01T00:00:00Z";
            self.instances.push(Instance {
                state: "InService",
                protected: true,
                launched,
                tags: BTreeMap::new(),
            });
        }
        Ok(String::new())
    }

    fn describe(&self) -> String {
        let member = |(n, Instance { state, protected, .. }): (usize, &Instance)| {
            format!(
                "<member><InstanceId>i-{n}</InstanceId><AvailabilityZone>a</AvailabilityZone><LifecycleState>{state}</LifecycleState>\
                 <ProtectedFromScaleIn>{protected}</ProtectedFromScaleIn></member>"
            )
        };
        // The warm pool has a call of its own.
        let members: String = self
            .instances
            .iter()
            .enumerate()
            .filter(|(_, one)| !one.state.starts_with("Warmed"))
            .map(member)
            .collect();
        let Self { min, desired, more, .. } = self;
        format!(
            "<DescribeAutoScalingGroupsResult><AutoScalingGroups><member><AutoScalingGroupName>g</AutoScalingGroupName>\
             <MinSize>{min}</MinSize><MaxSize>9</MaxSize><DesiredCapacity>{desired}</DesiredCapacity><Instances>{members}</Instances>\
             <NewInstancesProtectedFromScaleIn>true</NewInstancesProtectedFromScaleIn>{more}</member></AutoScalingGroups>\
             </DescribeAutoScalingGroupsResult>"
        )
    }

    fn describe_instances(&self, query: &BTreeMap<String, String>) -> String {
        let mut items = String::new();
        for (n, one) in self.instances.iter().enumerate() {
            let mut tags = one.tags.clone();
            tags.insert("aws:autoscaling:groupName".into(), "g".into());
            let mut filters = (1..).map_while(|k| {
                Some((query.get(&format!("Filter.{k}.Name"))?, &query[&format!("Filter.{k}.Value.1")]))
            });
            let matches = filters.all(|(name, value)| match name.strip_prefix("tag:") {
                Some(key) => tags.get(key).is_some_and(|own| own == value.trim_matches('*')),
                None => name != "instance-id" || *value == format!("i-{n}"),
            });
            if matches {
                let tags: String = tags
                    .iter()
                    .map(|(key, value)| format!("<item><key>{key}</key><value>{value}</value></item>"))
                    .collect();
                let state = if one.state == "Warmed:Stopped" { "stopped" } else { "running" };
                items += &format!(
                    "<item><instanceId>i-{n}</instanceId><instanceState><name>{state}</name></instanceState><launchTime>{}</launchTime>\
                     <placement><availabilityZone>a</availabilityZone></placement><tagSet>{tags}</tagSet></item>",
                    one.launched
                );
            }
        }
        format!("<reservationSet><item><instancesSet>{items}</instancesSet></item></reservationSet>")
    }
}
