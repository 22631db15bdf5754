"""A small program for each of Ray's libraries. Each calls `work` once for every number, and sums their squares."""

import tempfile
from collections.abc import Callable
from typing import Any

import ray

Work = Callable[[], object]


def with_data(count: int, work: Work) -> int:
    def square(row: dict[str, int]) -> dict[str, int]:
        work()
        return {"square": (row["id"] + 1) ** 2}

    rows = ray.data.range(count, override_num_blocks=count).map(square).take_all()
    return sum(row["square"] for row in rows)


def with_train(count: int, work: Work) -> int:
    from ray.train import RunConfig, ScalingConfig, get_context, report
    from ray.train.v2.api.data_parallel_trainer import DataParallelTrainer
    from ray.util.queue import Queue

    squares = Queue(actor_options={"num_cpus": 0, "resources": {"node:__internal_head__": 0.001}})

    def loop() -> None:
        work()
        squares.put((get_context().get_world_rank() + 1) ** 2)
        report({})

    with tempfile.TemporaryDirectory() as storage:
        scaling = ScalingConfig(num_workers=count)
        DataParallelTrainer(loop, scaling_config=scaling, run_config=RunConfig(storage_path=storage)).fit()
    return sum(squares.get() for _ in range(count))


def with_tune(count: int, work: Work) -> int:
    return sweep(count, None, work)


def sweep(trials: int, at_once: int | None, work: Work) -> int:
    from ray import tune

    def trial(config: dict[str, int]) -> dict[str, int]:
        work()
        return {"square": config["number"] ** 2}

    with tempfile.TemporaryDirectory() as storage:
        results = tune.Tuner(
            trial,
            param_space={"number": tune.grid_search(range(1, trials + 1))},
            tune_config=tune.TuneConfig(max_concurrent_trials=at_once),
            run_config=tune.RunConfig(storage_path=storage, verbose=0),
        ).fit()
        return sum(result.metrics["square"] for result in results)


def with_serve(count: int, work: Work) -> int:
    import asyncio

    from ray import serve

    async def square(number: int) -> int:
        await asyncio.to_thread(work)
        return number**2

    # The proxies of several nodes cannot share the port of one host.
    serve.start(proxy_location="Disabled")
    deployment: Any = serve.deployment(square, num_replicas=count, max_ongoing_requests=1)
    handle = serve.run(deployment.bind(), route_prefix=None)

    answers = [handle.remote(number) for number in range(1, count + 1)]
    total: int = sum(answer.result() for answer in answers)
    serve.shutdown()
    return total


PROGRAMS = {"data": with_data, "train": with_train, "tune": with_tune, "serve": with_serve}


def run(library: str, count: int, work: Work) -> None:
    found = PROGRAMS[library](count, work)
    right = sum(number**2 for number in range(1, count + 1))
    if found != right:
        raise SystemExit(f"{library} gives {found}, not {right}")
