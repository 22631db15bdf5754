#!/usr/bin/env python3
"""Runs generated days of GPU jobs, of web services and of a mix, and prints bill, floor, evictions and waits.

`make bench-day` runs this, and docs/benchmarks.md describes the method.
"""

import argparse
import shutil
import sys
import tempfile
from multiprocessing.pool import ThreadPool
from pathlib import Path
from typing import NamedTuple

from generate import HOUR, KINDS, Day
from live import side_by_side
from outcome import Failure, Outcome, comparison, print_head, print_row
from prediction import Prediction, predict
from settings import POLICIES, Settings
from simulate import simulate

# Karpenter runs both sides of a live day for this long first, so that Ostler inherits an ordinary fleet.
WARM_UP_HOURS = 2
# Karpenter's fixed timers cannot be compressed. Above this speed, they keep it from consolidating as it really would.
FAIR_SPEED_MAX = 8


class Result(NamedTuple):
    # The hours that were measured.
    day: Day
    # The outcome under each autoscaler.
    outcomes: dict[str, Outcome]
    floor: float
    prediction: Prediction | None = None


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ostler", help="the program")
    parser.add_argument("--live", action="store_true", help="on real control planes, beside Karpenter")
    parser.add_argument("--predict", action="store_true", help="also predict Ostler's live day from Karpenter's")
    parser.add_argument("--take-over", action="store_true", help="begin the day eks on older nodes")
    parser.add_argument("--spot", action="store_true", help="allow spot machines")
    parser.add_argument("--kind", choices=KINDS, help="default: all")
    parser.add_argument("--seeds", type=int, nargs="+", help="default: 1 2 3, or 1 if live")
    parser.add_argument("--hours", type=float, help="default: 24, or 8 after the warm-up if live")
    parser.add_argument("--speed", type=float, default=4, help="seconds of a live day per real second; default: 4")
    parser.add_argument("--at-once", type=int, help="how many days run at the same time; default: 1, or 4 if live")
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
    if args.spot and not args.live and args.kind != "eks":
        parser.error("--spot needs --live or --kind eks")
    if args.live and args.kind == "eks":
        parser.error("the day eks can only be simulated")

    args.size = 0.1 if args.smallest else 1
    args.warm_up_hours = WARM_UP_HOURS * args.size if args.live else 0
    if args.hours is None:
        args.hours = 0.5 if args.smallest else 8 if args.live else 24
    if args.at_once is None:
        args.at_once = 4 if args.live else 1
    if not 0.1 <= args.hours <= 24 - args.warm_up_hours:
        parser.error(f"the hours must be between 0.1 and {24 - args.warm_up_hours:g}")
    if not 1 <= args.at_once <= 64:
        parser.error("the days at once must be between 1 and 64")
    if not 1 <= args.speed <= 240:
        parser.error("the speed must be between 1 and 240")
    if not (program := shutil.which(args.ostler)):
        parser.error(f"{args.ostler} is not a program")
    args.ostler = Path(program).resolve()
    args.seeds = dict.fromkeys(args.seeds or ([1] if args.smallest or args.live else [1, 2, 3]))
    return args


def run_day(day: Day, args: argparse.Namespace, directory: Path) -> Result:
    settings = Settings(
        args.speed,
        args.policy,
        args.deletion_costs,
        recorder=str(args.ostler) if args.predict else "",
        warm_up_s=round(args.warm_up_hours * HOUR),
        take_over=args.take_over,
        feature_gates=args.feature_gates,
        spot=args.spot,
    )
    directory.mkdir()
    if not args.live:
        outcome, floor = simulate(day, settings, args.ostler, directory)
        outcomes = {"Ostler": outcome}
        if args.spot:
            outcomes["no spread"], _ = simulate(day, settings._replace(spreads_spot=False), args.ostler, directory)
        return Result(day, outcomes, floor)

    outcomes = side_by_side(day, settings, args.ostler, directory)

    # The floor counts running pods. With machines that boot at once, those are the pods that the day asks for.
    # That simulation has no spot prices, so a day with spot has no floor.
    measured = day.after(settings.warm_up_s)
    floor = 0 if args.spot else simulate(measured, settings, args.ostler, directory, boot_s=0)[1]
    prediction = predict(args.ostler, directory, day, settings, outcomes) if args.predict else None
    return Result(measured, outcomes, floor, prediction)


def run_days(days: list[Day], args: argparse.Namespace, root: Path) -> list[Result]:
    """Prints each day's rows, and returns the results. A day that fails is reported, and does not stop the others."""

    def try_day(day: Day) -> Result | None:
        try:
            return run_day(day, args, root / f"{day.kind}-{day.seed}")
        except (Failure, OSError) as error:
            print(f"error: {day.kind} {day.seed}: {error}", file=sys.stderr)
            return None

    results = []
    print_head()
    # Unlike an executor, this pool does not wait for its threads after an interrupt.
    with ThreadPool(args.at_once) as threads:
        for result in filter(None, threads.imap(try_day, days)):
            results.append(result)
            for autoscaler, outcome in result.outcomes.items():
                print_row(result.day, autoscaler, outcome, result.floor)
    return results


def print_method(args: argparse.Namespace) -> None:
    if not args.live:
        print(f"Days of {args.hours:g} h, simulated. Amounts are dollars.\n")
        return

    minutes = (args.warm_up_hours + args.hours) * 60 / args.speed
    print(
        f"Days of {args.hours:g} h after {args.warm_up_hours:g} h under Karpenter, on real control planes at "
        f"{args.speed:g}x, {minutes:.1f} min each. Amounts are dollars.\n"
    )
    if args.speed > FAIR_SPEED_MAX:
        print(
            f"warning: above {FAIR_SPEED_MAX} times the speed, the bills are not comparable. Karpenter's fixed timers "
            "then keep it from consolidating as it would in real time.\n",
            file=sys.stderr,
        )


def print_comparisons(results: list[Result]) -> None:
    pairs: dict[str, list[tuple[Outcome, Outcome]]] = {}
    for day, outcomes, _, _ in results:
        pairs.setdefault(day.kind, []).append((outcomes["Ostler"], outcomes["Karpenter"]))
    for kind, of_kind in pairs.items():
        print(f"\n{kind}, Ostler over Karpenter: {comparison(of_kind)}")

    for day, _, _, prediction in results:
        if prediction:
            print(f"\n{day.kind} {day.seed}, by `ostler savings --from`:\n{prediction}")


def main() -> None:
    args = arguments()
    kinds = [args.kind] if args.kind else [kind for kind in KINDS if kind != "eks" or not args.live]
    days = [Day.part(kind, seed, args.warm_up_hours + args.hours, args.size) for kind in kinds for seed in args.seeds]
    print_method(args)

    root = Path(tempfile.mkdtemp(prefix="ostler-days-"))
    where = f"The scenarios and logs are in {root}."
    if args.live:
        print(f"Each side writes its figures every hour to {root}/*/*/progress.log.\n", flush=True)
    try:
        results = run_days(days, args, root)
    except KeyboardInterrupt:
        sys.exit(f"error: interrupted\n{where}")
    if args.live:
        print_comparisons(results)

    if len(results) < len(days):
        sys.exit(f"error: {len(days) - len(results)} of {len(days)} days have failed\n{where}")
    if args.keep:
        print(f"\n{where}")
    else:
        shutil.rmtree(root)
    if not args.smallest and any(result.prediction and not result.prediction.is_within_goals() for result in results):
        sys.exit("A prediction has missed its goal.")


if __name__ == "__main__":
    main()
