"""How a day is played, as far as that differs from run to run."""

from typing import NamedTuple

from api import Json

POLICIES = ["WhenEmptyOrUnderutilized", "Balanced"]


class Settings(NamedTuple):
    # Seconds of a live day per real second.
    speed: float
    # This is Karpenter's `consolidationPolicy`.
    policy: str
    deletion_costs: bool
    # The `ostler` that records the day. Empty if none does.
    recorder: str = ""
    # For this many seconds of a live day, Karpenter runs both sides and nothing is measured.
    warm_up_s: int = 0
    # Whether the day `eks` begins on nodes of an older generation.
    take_over: bool = False
    # These are Karpenter's, such as `PodDeletionCostManagement=true`.
    feature_gates: str = ""
    # Whether spot machines are allowed, and whether those of the day `eks` are spread over markets.
    spot: bool = False
    spreads_spot: bool = True

    def scale_down(self) -> Json:
        """Defaults are left out, because older releases would refuse a setting that they do not know."""
        return {"deletion_costs": True} if self.deletion_costs else {}
