# Benchmarks, and comparisons with other autoscalers and schedulers. `make bench` lists them.

# `make test-benchmarks` sets SMALLEST: each benchmark then runs at its smallest size, on the build of the tests.
ifdef SMALLEST
BENCH := $(DEBUG)
bench-build := @true
else
BENCH := $(RELEASE)
bench-build := cargo build --release
endif

fuzz-ray: ray-env ## Compare ray-exact with the real Ray on random inputs (SEEDS=FROM..TO or MINUTES=N)
	$(call step,building the oracle)
	cargo build --release --bin xtask
	$(RAY)/bin/python tools/ray/fuzz.py $(if $(MINUTES),--minutes $(MINUTES),--seeds $(or $(SEEDS),100000..105000))

# The modules of other versions than the newest are beside it.
KUBE := $(or $(VERSION),1.37)
KUBE_FLAGS := $(if $(filter 1.37,$(KUBE)),,-modfile=go-$(KUBE).mod -tags kube$(subst .,,$(KUBE)))
oracle-kube: ## Compare "does this pod fit on that node?" with kube-scheduler's filters (SEED=N, CASES=N, VERSION=1.34|1.36, WEIGH=1; SCORES=1 for its choice of a node)
	$(call step,kube-scheduler's filters (the first build takes some minutes))
	mkdir -p $(CACHE)
	cd tools/kube-oracle && nice go run -trimpath $(KUBE_FLAGS) . --seed $(or $(SEED),$$RANDOM) --cases $(or $(CASES),20000) $(if $(SCORES),--scores) \
		>$(CACHE)/kube-oracle-$(KUBE).jsonl
	$(call step,the comparison)
	cargo xtask oracle kube $(CACHE)/kube-oracle-$(KUBE).jsonl $(if $(WEIGH),--weigh)

# Karpenter breaks ties at random, so the tests compare with answers that it has given.
KARPENTER = "$$(tools/controllers/build.sh --where)/karpenter-oracle"
oracle-karpenter: controllers ## Compare the nodes for generated manifests with Karpenter's (SEED=N, CASES=N)
	$(call step,building the comparison)
	$(bench-build) --bin xtask
	$(BENCH)/xtask oracle karpenter $(KARPENTER) \
		$(if $(SMALLEST),--seeds 200 --also 810019 --also 810500 --also 811549 --brief --answers tools/controllers/oracle/answers.json,--from $(or $(SEED),$$RANDOM) --seeds $(or $(CASES),2000))

oracle-karpenter-live: controllers ## Run such cases with the real scheduler, and expect every planned pod to run (SEED=N, CASES=N)
	cargo build --profile test --bins --test system
	rm -rf $(CARGO_TARGET_DIR)/cases && mkdir $(CARGO_TARGET_DIR)/cases
	-$(DEBUG)/xtask oracle karpenter $(KARPENTER) --brief --from $(or $(SEED),0) --seeds $(or $(CASES),20) --save $(CARGO_TARGET_DIR)/cases
	OSTLER_SCENARIOS=$(CARGO_TARGET_DIR)/cases OSTLER_BIN=$(DEBUG)/ostler $(SANDBOX) cargo test --test system -- --nocapture manifests::

bench-karpenter: controllers ## Time a plan for 10,000 pending pods of 500 constrained apps, beside Karpenter
	$(call step,building the benchmark)
	$(bench-build) --bin xtask
	$(BENCH)/xtask bench-karpenter $(KARPENTER) $(if $(SMALLEST),--apps 10)

# A simulated day costs the same on any build, so only live days need a release build.
ifeq ($(LIVE)$(SMALLEST),)
bench-day: BENCH := $(DEBUG)
bench-day: bench-build := cargo build --profile test
endif
bench-day: $(if $(LIVE),controllers) ## What generated days of jobs, web services and a mix cost (LIVE=1 on real control planes, beside Karpenter; PREDICT=1 checks `savings --from`)
ifndef OSTLER
	$(call step,building ostler)
	$(bench-build) --bin ostler
endif
	@$(CHECKED_PYTHON) tools/days/bench.py $(or $(OSTLER),$(BENCH)/ostler) $(if $(LIVE),--live) $(if $(PREDICT),--predict) $(if $(SMALLEST),--smallest) $(if $(KEEP),--keep) \
		$(KIND:%=--kind %) $(HOURS:%=--hours %) $(SPEED:%=--speed %) $(AT_ONCE:%=--at-once %) $(POLICY:%=--policy %) $(FEATURE_GATES:%=--feature-gates %) \
		$(if $(TAKE_OVER),--take-over) $(if $(SPOT),--spot) $(if $(DELETION_COSTS),--deletion-costs) $(if $(SEEDS),--seeds $(SEEDS))

bench-ray: ray-env ## Time planning against Ray's own scheduler (QUICK=1 for a subset)
	$(call step,building the benchmark)
	$(bench-build) --bin xtask
	$(RAY)/bin/python tools/ray/bench.py --xtask $(BENCH)/xtask $(if $(QUICK),--quick) $(SMALLEST:%=--cells 10,100,1,5)

bench-kubernetes: ## Plan nodes for thousands of pods, beside recorded results of other autoscalers, and time `ostler savings` (FILES=DIR for other files)
	$(call step,building ostler and the benchmark)
	$(bench-build) --bin ostler --bin xtask
	python3 tools/bench-kubernetes/bench.py $(BENCH)/xtask --ostler $(BENCH)/ostler $(if $(FILES),--files $(FILES)) $(if $(SMALLEST),--only up-S-5 down-100-5)

bench-kubernetes-load: kube-lab ## CPU time of Ostler and of a real control plane, with 1,000 simulated nodes and 10,000 pods (SIZE=NODES:PODS)
	$(call step,building ostler and the benchmark)
	$(bench-build) --bin ostler --example kubernetes_load
	$(BENCH)/examples/kubernetes_load $(BENCH)/ostler $(if $(SMALLEST),6:60 100,$(or $(SIZE),1000:10000))

bench-kubernetes-idle: ## CPU time and memory of Ostler with 10,000 idle nodes and 100,000 pods (SIZE=NODES:PODS)
	$(call step,building ostler and the benchmark)
	$(bench-build) --bin ostler --example kubernetes_idle
	$(BENCH)/examples/kubernetes_idle $(BENCH)/ostler $(if $(SMALLEST),10:100 6,$(or $(SIZE),10000:100000))

NODE_POOLS = PYTHONPATH=tools/days $(SANDBOX) $(CHECKED_PYTHON) -m node_pools
# The last of two equal options counts, so these also override the smallest size.
NODE_POOLS_OPTIONS = $(NODES:%=--nodes %) $(POOLS:%=--pools %) $(PROBES:%=--probes %) $(SEED:%=--seed %) $(if $(KEEP),--keep)

bench-node-pools: ## Memory, CPU time, delay and API traffic with 300 nodes in 20 followed NodePools (NODES=N, POOLS=N, OSTLER=PATH, BASELINE=PATH)
ifndef OSTLER
	$(call step,building ostler)
	$(bench-build) --bin ostler
endif
	@$(NODE_POOLS).on_mock $(or $(OSTLER),$(BENCH)/ostler) $(if $(SMALLEST),--nodes 10 --pools 3 --probes 1 --seconds 2) \
		$(NODE_POOLS_OPTIONS) $(BASELINE:%=--baseline %) $(DURATION:%=--seconds %)

bench-pending-pod: controllers ## Time a pending pod under the real Karpenter and under Ostler, with 200 nodes in 20 NodePools (NODES=N, POOLS=N, OSTLER=PATH)
ifndef OSTLER
	$(call step,building ostler)
	$(bench-build) --bin ostler
endif
	@$(NODE_POOLS).beside_karpenter $(or $(OSTLER),$(BENCH)/ostler) $(if $(SMALLEST),--nodes 4 --pools 3 --probes 1 --settle 0) \
		$(NODE_POOLS_OPTIONS)

bench-week: ## Size of a recorded week of 100 nodes and 3,000 pods, and the time and memory to simulate it (HOURS=N)
	$(call step,building ostler and the benchmark)
	$(bench-build) --bin ostler --example week
	$(BENCH)/examples/week $(BENCH)/ostler $(if $(SMALLEST),0.1,$(HOURS))

bench-kuberay: controllers ray-env ## Compare Ostler with Ray's own autoscaler on the same RayCluster (RUNS=N)
	$(call step,building ostler and the benchmark)
	$(bench-build) --bin ostler --example kuberay_side_by_side
	OSTLER_BIN=$(BENCH)/ostler $(SANDBOX) --as namespace-root $(BENCH)/examples/kuberay_side_by_side $(if $(SMALLEST),1,$(or $(RUNS),10))

bench-page: browser-env ## Time the web console in Chromium with 5,000 machines, of which 100 change each second
	$(call step,building the benchmark)
	$(bench-build) --example crowd
	$(CACHE)/browser-env/bin/python tools/browser/bench.py $(BENCH)/examples/crowd $(if $(SMALLEST),--smallest)

bench-latency: ray-env ## Time from a new task to the launch, compared with Ray's own autoscaler
	$(call step,building ostler)
	$(bench-build) --bin ostler
	$(RAY)/bin/python tools/ray/latency.py $(BENCH)/ostler $(if $(SMALLEST),--trials 1)

bench-libraries: ray-env ## Machine-seconds and time to the result of Data, Train, Tune and Serve, beside Ray's own autoscaler (RUNS=N, CONSOLIDATE=1)
	$(call step,building ostler)
	$(bench-build) --bin ostler
	$(SANDBOX) $(RAY)-libraries/bin/python tools/ray/libraries.py $(BENCH)/ostler $(if $(CONSOLIDATE),--consolidate) $(if $(SMALLEST),--only tune --runs 1 --count 1 --seconds 3,$(RUNS:%=--runs %))

bench-consolidation: ray-env ## Machine-seconds of a stream of tasks and of a Tune sweep after a peak, with `consolidate` and beside Ray's own autoscaler (RUNS=N)
	$(call step,building ostler)
	$(bench-build) --bin ostler
	$(SANDBOX) $(RAY)-libraries/bin/python tools/ray/consolidation.py $(BENCH)/ostler $(if $(SMALLEST),--smallest,$(RUNS:%=--runs %))

bench-prediction: ray-env ## Record a Ray job under Ray's own autoscaler, predict Ostler's machine time, and run it under Ostler
	$(call step,building ostler)
	$(bench-build) --bin ostler
	$(SANDBOX) $(RAY)/bin/python tools/ray/prediction.py $(BENCH)/ostler $(if $(SMALLEST),--smallest)

bench-aws: ray-env ssh-env moto-env ## Time launching and listing many machines on a simulated AWS, also with Ray's node provider (MACHINES=N)
	cargo build --profile test --bin ostler --test system
	MACHINES=$(or $(MACHINES),1000) OSTLER_BIN=$(DEBUG)/ostler $(SANDBOX) cargo test --test system -- --nocapture --test-threads 1 from_aws many_machines

bench-handover: controllers ## Time the switch from Karpenter and back (NODES=N)
	cargo build --profile test --bin ostler --test system
	NODES=$(or $(NODES),200) OSTLER_BIN=$(DEBUG)/ostler $(SANDBOX) cargo test --test system -- --nocapture in_place::

bench-queries: moto-env slurm ## Ten minutes of Polars queries each on workers from Slurm and from AWS (MINUTES=N)
	cargo build --profile test --bin ostler --test system
	MINUTES=$(or $(MINUTES),10) OSTLER_BIN=$(DEBUG)/ostler $(SANDBOX) cargo test --test system -- --nocapture no_query_fails

bench-idle: ## CPU time and memory of Ostler with 100 idle nodes (two minutes)
	$(call step,building ostler and the benchmark)
	$(bench-build) --bin ostler --example idle_cost
	OSTLER_BIN=$(BENCH)/ostler $(BENCH)/examples/idle_cost $(if $(SMALLEST),2 2)

bench-plan: ## Time whole plans with their audit, for 1,000 and 10,000 nodes
	$(call step,building the benchmark)
	$(bench-build) --example plan_time
	$(BENCH)/examples/plan_time $(if $(SMALLEST),100)

bench-polars: ## Response times of the Polars scaling service under load (LOAD="--rate 4000 --seconds 250")
	$(call step,building ostler and the benchmark)
	$(bench-build) --bin ostler --example polars_load
	tools/polars/bench.sh $(BENCH) $(if $(SMALLEST),--seconds 2 --rate 100 --streams 5,$(LOAD))

bench-store: kube-lab ## Time commits to the store in ConfigMaps, with 10,000 machines (MACHINES=N)
	$(call step,building the benchmark)
	$(bench-build) --example store_load
	$(BENCH)/examples/store_load $(if $(SMALLEST),200 3,$(MACHINES))

bench-evictions: kube-lab ## Time the search for an eviction, with 1,000 nodes and a month of 2,000 evictions a day
	$(call step,building ostler and the benchmark)
	$(bench-build) --bin ostler --example evictions
	OSTLER_BIN=$(BENCH)/ostler $(BENCH)/examples/evictions $(if $(SMALLEST),3 100)

.PHONY: fuzz-ray oracle-kube oracle-karpenter oracle-karpenter-live bench-karpenter bench-day bench-ray \
	bench-kubernetes bench-kubernetes-load bench-kubernetes-idle bench-node-pools bench-pending-pod bench-week \
	bench-kuberay bench-page bench-latency bench-libraries bench-prediction bench-aws bench-handover bench-queries bench-idle \
	bench-plan bench-polars bench-store bench-evictions bench-consolidation
