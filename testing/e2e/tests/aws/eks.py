"""The Auto Scaling groups and node groups of the clusters in `machines/cluster_autoscaler`, for `cloud.py`."""

from moto.core import DEFAULT_ACCOUNT_ID
from moto.ec2.models import ec2_backends
from moto.eks.models import eks_backends

REGION = "us-west-2"
ROLE = f"arn:aws:iam::{DEFAULT_ACCOUNT_ID}:role/eks"
TEMPLATE = "k8s.io/cluster-autoscaler/node-template/"


def discovered(cluster):
    return {"k8s.io/cluster-autoscaler/enabled": "true", f"k8s.io/cluster-autoscaler/{cluster}": "owned"}


def template(tags):
    return {TEMPLATE + key: value for key, value in tags.items()}


def volumes(gibibytes):
    return [{"DeviceName": "/dev/xvda", "Ebs": {"VolumeSize": gibibytes}}]


class Clusters:
    def __init__(self, ec2, scaling, image, subnets):
        self.ec2, self.scaling, self.image, self.subnets = ec2, scaling, image, subnets
        self.eks = eks_backends[DEFAULT_ACCOUNT_ID][REGION]

    def run(self, command, *arguments):
        return {"make": self.make, "groups": self.groups, "status": self.set_status}[command](*arguments)

    def make(self):
        gpu_taint = {"key": "nvidia.com/gpu", "value": "true", "effect": "NO_SCHEDULE"}
        self.group("helm-general", ["m5.xlarge"], discovered("helm"), size=1)
        self.managed("helm", "gpu", ["g5.xlarge"], labels={"role": "gpu"}, taints=[gpu_taint])

        spot = {"label/lifecycle": "spot", "taint/spot": "true:PreferNoSchedule", "resources/ephemeral-storage": "80Gi"}
        tags = discovered("eksctl") | template(spot) | {"alpha.eksctl.io/nodegroup-name": "spot"}
        self.group("eksctl-shop-nodegroup-spot-NodeGroup-1A2B3C", ["m5.xlarge", "c5.xlarge"], tags, zones=3)

        self.managed("terraform", "arm-2026", ["m7g.large"], capacity_type="SPOT", disk_size=80)
        self.managed("terraform", "system-2026", ["m6i.large"], tags=template({"resources/example.com/seat": "2"}))

        self.scaling.create_launch_configuration(
            LaunchConfigurationName="old", ImageId=self.image, InstanceType="r5.large", BlockDeviceMappings=volumes(50)
        )
        self.scaling.create_auto_scaling_group(
            AutoScalingGroupName="workers",
            LaunchConfigurationName="old",
            MinSize=0,
            MaxSize=50,
            VPCZoneIdentifier=self.subnets[0],
        )

        odd = {
            "autoscaling-options/scaledownunneededtime": "2m0s",
            "autoscaling-options/ignoredaemonsetsutilization": "true",
            "taint/broken": "yes",
            "taint/node.cilium.io/agent-not-ready": "true:NoExecute",
        }
        self.group("batch", ["g4dn.xlarge"], {"team": "ml"} | template(odd), disk=200)
        self.group("other-team", ["m5.large"], {"team": "web"})

        for instance in ec2_backends[DEFAULT_ACCOUNT_ID][REGION].all_instances():
            instance.launch_time = instance.launch_time.replace(year=2024)

    def group(self, name, types, tags, size=0, zones=1, disk=20):
        data = {"ImageId": self.image, "InstanceType": types[0], "BlockDeviceMappings": volumes(disk)}
        self.ec2.create_launch_template(LaunchTemplateName=name, LaunchTemplateData=data)
        version = {"LaunchTemplateName": name, "Version": "1"}
        overrides = [{"InstanceType": one} for one in types]
        mixed = {
            "LaunchTemplate": {"LaunchTemplateSpecification": version, "Overrides": overrides},
            "InstancesDistribution": {"OnDemandPercentageAboveBaseCapacity": 0},
        }

        self.scaling.create_auto_scaling_group(
            AutoScalingGroupName=name,
            MinSize=0,
            MaxSize=5,
            DesiredCapacity=size,
            VPCZoneIdentifier=",".join(self.subnets[:zones]),
            Tags=[{"Key": key, "Value": value, "PropagateAtLaunch": False} for key, value in tags.items()],
            **({"MixedInstancesPolicy": mixed} if len(types) > 1 else {"LaunchTemplate": version}),
        )

    def managed(self, cluster, name, types, **settings):
        """moto does not create the Auto Scaling group of a node group."""
        if cluster not in self.eks.clusters:
            self.eks.create_cluster(cluster, ROLE, {})
        self.eks.create_nodegroup(cluster, ROLE, name, self.subnets[:1], instance_types=types, **settings)

        tags = discovered(cluster) | {"eks:cluster-name": cluster, "eks:nodegroup-name": name}
        self.group(f"eks-{name}-5ac6f1d2", types, tags)

    def groups(self):
        settings = ["MinSize", "MaxSize", "NewInstancesProtectedFromScaleIn", "SuspendedProcesses", "Tags", "Instances"]
        found = self.scaling.describe_auto_scaling_groups()["AutoScalingGroups"]
        return {group["AutoScalingGroupName"]: {key: group[key] for key in settings} for group in found}

    def set_status(self, cluster, name, status):
        self.eks.describe_nodegroup(cluster, name).status = status
