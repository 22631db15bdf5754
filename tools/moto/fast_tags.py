"""Makes moto fast enough for thousands of instances: it searches the tags of all resources for those of each one."""
from moto.ec2.models.core import TaggedEC2Resource


def own_tags(resource):
    tags = resource.ec2_backend.tags.get(resource.id, {})
    return [{"key": key, "value": value} for key, value in list(tags.items())]


TaggedEC2Resource.get_tags = own_tags
