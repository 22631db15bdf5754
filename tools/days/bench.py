#!/usr/bin/env python3
"""Plays generated days of GPU jobs, of web services and of a mix, and prints bill, floor, evictions and waits.

`make bench-day` runs this, and docs/benchmarks.md describes the method.
"""

import argparse
import shutil
import sys
import tempfile
from pathlib import Path

from generate import KINDS, Day
from live import side_by_side
from outcome import Failure, Outcome, comparison, print_head, print_row
from prediction import Prediction, predict
from settings import POLICIES, Settings
from simulate import simulate


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ostler", help="the program")
    parser.add_argument("--live", action="store_true", help="on real control planes, beside Karpenter")
    parser.add_argument("--predict", action="store_true", help="also predict Ostler's live day from Karpenter's")
    parser.add_argument("--take-over", action="store_true", help="start Ostler from the nodes that Karpenter launched")
    parser.add_argument("--spot", action="store_true", help="allow spot machines, with and without their spread")
    parser.add_argument("--kind", choices=KINDS, help="default: all")
    parser.add_argument("--seeds", type=int, nargs="+", help="default: 1 2 3, or 1 if live")
    parser.add_argument("--hours", type=float, help="default: 24, or 12 if live")
    parser.add_argument("--speed", type=float, default=48, help="seconds of a live day per real second; default: 48")
    parser.add_argument("--policy", choices=POLICIES, default=POLICIES[0], help="Karpenter's consolidationPolicy")
    parser.add_argument("--feature-gates", default="", help="Karpenter's, such as PodDeletionCostManagement=true")
    parser.add_argument("--deletion-costs", action="store_true", help="set Ostler's scale_down.deletion_costs")
    parser.add_argument("--smallest", action="store_true", help="one seed, half an hour, and a tenth of the pods")
    parser.add_argument("--keep", action="store_true", help="keep the scenarios and logs")
    args = parser.parse_args()
    if args.predict and not args.live:
        parser.error("--predict needs --live")
    if args.take_over and not args.live and args.kind != "eks":
        parser.error("--take-over needs --live or --kind eks")
    if args.spot and args.kind != "eks":
        parser.error("--spot needs --kind eks")
    if args.live and args.kind == "eks":
        parser.error("the day eks can only be simulated")
    if args.hours is None:
        args.hours = 0.5 if args.smallest else 12 if args.live else 24
    if not 0.1 <= args.hours <= 24:
        parser.error("the hours must be between 0.1 and 24")
    if not 1 <= args.speed <= 240:
        parser.error("the speed must be between 1 and 240")
    if not (program := shutil.which(args.ostler)):
        parser.error(f"{args.ostler} is not a program")
    args.ostler = Path(program).resolve()
    args.seeds = dict.fromkeys(args.seeds or ([1] if args.smallest or args.live else [1, 2, 3]))
    return args


def play(day: Day, args: argparse.Namespace, directory: Path) -> tuple[dict[str, Outcome], float]:
    """Returns the outcome under each autoscaler, and the floor."""
    recorder = str(args.ostler) if args.predict else ""
    settings = Settings(args.speed, args.policy, args.deletion_costs, recorder, args.take_over, args.feature_gates)
    directory.mkdir()
    if args.spot:
        unspread, _ = simulate(day, settings._replace(spot=True, spreads_spot=False), args.ostler, directory)
        outcome, floor = simulate(day, settings._replace(spot=True), args.ostler, directory)
        return {"Ostler": outcome, "no spread": unspread}, floor
    if not args.live:
        outcome, floor = simulate(day, settings, args.ostler, directory)
        return {"Ostler": outcome}, floor
    # The floor counts running pods. With machines that boot at once, those are the pods that the day asks for.
    _, floor = simulate(day, settings, args.ostler, directory, boot_s=0)
    return side_by_side(day, settings, args.ostler, directory), floor


def main() -> None:
    args = arguments()
    root = Path(tempfile.mkdtemp(prefix="ostler-days-"))
    minutes = args.hours * 60 / args.speed
    how = f"on real control planes at {args.speed:g}x, {minutes:.1f} min each" if args.live else "simulated"
    print(f"Days of {args.hours:g} h, {how}. Amounts are dollars.\n")
    print_head()
    pairs: dict[str, list[tuple[Outcome, Outcome]]] = {}
    predictions: dict[str, Prediction] = {}
    kinds = [args.kind] if args.kind else [kind for kind in KINDS if kind != "eks" or not args.live]
    share = 0.1 if args.smallest else 1
    days = [Day(kind, seed, args.hours, share) for kind in kinds for seed in args.seeds]
    try:
        # Live days must take turns, since a busy machine raises Karpenter's bill more than Ostler's.
        for day in days:
            directory = root / f"{day.kind}-{day.seed}"
            outcomes, floor = play(day, args, directory)
            for autoscaler, outcome in outcomes.items():
                print_row(day, autoscaler, outcome, floor)
            if args.live:
                pairs.setdefault(day.kind, []).append((outcomes["Ostler"], outcomes["Karpenter"]))
            if args.predict:
                predictions[f"{day.kind} {day.seed}"] = predict(args.ostler, directory, outcomes, args.speed)
    except (Failure, OSError, KeyboardInterrupt) as error:
        sys.exit(f"error: {str(error) or 'interrupted'}\nThe scenarios and logs are in {root}.")
    for kind, of_kind in pairs.items():
        print(f"\n{kind}, Ostler over Karpenter: {comparison(of_kind)}")
    for name, prediction in predictions.items():
        print(f"\n{name}, by `ostler savings --from`:\n{prediction}")
    if args.keep:
        print(f"\nThe scenarios and logs are in {root}.")
    else:
        shutil.rmtree(root)
    if not args.smallest and not all(prediction.is_within_goals() for prediction in predictions.values()):
        sys.exit("A prediction has missed its goal.")


if __name__ == "__main__":
    main()
