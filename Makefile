# The commands that people use. The programs that tests need are kept outside the clone, in $(CACHE).
#
# Cargo compiles a dependency again when another set of its features is asked for, and that depends on the packages that
# are selected. So these commands select targets of the whole workspace (`--bin`, `--test`), never a `--package`.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

CACHE := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/ostler
# Plain `cargo` uses the same directory.
export CARGO_TARGET_DIR ?= $(CURDIR)/target
DEBUG := $(CARGO_TARGET_DIR)/debug
RELEASE := $(CARGO_TARGET_DIR)/release
RAY := $(CACHE)/ray-2.61.0
PYTHON ?= python3.11
SUITE = $(if $(shell command -v $(PYTHON)),$(PYTHON),$(error $(PYTHON) not found: install Python 3.11, or set PYTHON)) tools/suite/run.py
CONDA := tools/conda/make-env.sh
SANDBOX := tools/suite/sandbox.sh
step = @printf '\n==> %s\n' "$(1)"

# `make test-benchmarks` sets SMALLEST: each benchmark then runs at its smallest size, on the debug builds of the tests.
ifdef SMALLEST
BENCH := $(DEBUG)
bench-build := @true
else
BENCH := $(RELEASE)
bench-build := cargo build --release
endif

help: ## Show this list
	@grep -hE '^[a-z%-]+:.*## ' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | expand -t 18

# Somebody waits for this first build, and does not debug it.
demo demo-polars demo-kubernetes: export CARGO_INCREMENTAL = 0
demo demo-polars demo-kubernetes: export CARGO_PROFILE_DEV_DEBUG = false

demo: ## Watch a real Ray cluster grow and shrink, in about two minutes (KEEP=1 to go on with it)
	$(call step,installing Ray and building ostler (a few minutes the first time))
	tools/ray-env/make.sh 2.61.0 & ray=$$!; cargo build --bin ostler; wait $$ray
	$(call step,the demo)
	$(RAY)/bin/python tools/demo/ray.py $(DEBUG)/ostler

demo-polars: ## Watch a Polars cluster go from 0 to 8, 3 and 0 workers, in half a minute
	$(call step,building ostler (a few minutes the first time))
	cargo build --bin ostler
	$(call step,the demo)
	python3 tools/polars/demo.py $(DEBUG)/ostler

demo-kubernetes: kubernetes-env ## Watch a real Kubernetes cluster grow and shrink, in about a minute (KEEP=1 to go on with it)
	$(call step,building ostler (a few minutes the first time))
	cargo build --bin ostler --example kubernetes_demo
	$(call step,the demo)
	KUBE_LAB=$${KUBE_LAB:-$(CACHE)/kubernetes-env/run} $(DEBUG)/examples/kubernetes_demo $(DEBUG)/ostler

TRIPLE_amd64 := x86_64-unknown-linux-gnu
TRIPLE_arm64 := aarch64-unknown-linux-gnu
TRIPLE = $(or $(TRIPLE_$(ARCH)),$(error ARCH is amd64 or arm64, not $(ARCH)))

dist: ## Build a wheel, a tarball and a container image for Linux, in dist/ (ARCH=arm64 for Arm, in dist/arm64/)
	$(call step,building the packages (about 25 minutes on two cores the first time))
	$(if $(ARCH),rustup target add $(TRIPLE))
	tools/dist/package.sh dist$(ARCH:%=/%) --release --zig --compatibility manylinux_2_17 \
		$(if $(ARCH),--target $(TRIPLE))

picture: browser-env ## Update the picture in the README
	cargo build --bin ostler
	$(CACHE)/browser-env/bin/python tools/browser/picture.py $(DEBUG)/ostler docs/demo.png

quick: ## Format, and run the tests of what was edited
	@$(SUITE) quick

test: ## Run all checks and tests, as CI does
	@$(SUITE)

check: ## Run the lints and the tests that need no other system
	@$(SUITE) lint rust

lint: ## Check formatting, lints and types, and that nothing released has been removed
	@$(SUITE) lint

test-%: ## Run one part: rust, ray, kubernetes, kuberay, providers, polars, browser, benchmarks, dist or tools
	@$(SUITE) $*

lint-env: ## The linters and type checkers for other languages than Rust, outside of the clone
	tools/lint/make-env.sh

image-packages: ## The Debian packages that the container image takes files from, outside of the clone
	cd tools/dist && python3 -c 'import image; image.debian_files()'

slurm: ## Slurm and munge, outside of the clone
	tools/debian/unpack.sh $(CACHE)/slurm slurmctld slurmd slurm-client slurm-wlm-basic-plugins munge

polars-env: ## The Python environment with gRPC tools and an HTTP fuzzer, outside of the clone
	tools/polars/make-env.sh

kube-lab: ## A Kubernetes control plane for the tests, outside of the clone (10 minutes the first time)
	$(call step,Kubernetes)
	tools/kube-lab/build.sh

controllers: kube-lab ## KubeRay, Karpenter and Cluster API for the tests, outside of the clone (5 minutes after `make kube-lab`)
	$(call step,the controllers for the tests)
	tools/controllers/build.sh

helm:
	$(CONDA) $(CACHE)/helm-env kubernetes-helm==3.19.0

kubernetes-env:
	$(CONDA) $(CACHE)/$@ kubernetes-{server,client}==1.34.3 etcd==3.4.16

oldest-kubernetes-env:
	$(CONDA) $(CACHE)/$@ kubernetes-{server,client}==1.31.4 etcd==3.4.16

browser-env: ## Chromium and what drives it, outside of the clone (half a minute the first time)
	@tools/browser-env/make.sh

ssh-env: ## sshd and rsync, outside of the clone
	tools/debian/unpack.sh $(CACHE)/ssh-env openssh-server rsync

moto-env: ## A mock of AWS, outside of the clone
	tools/moto/make-env.sh

ray-env: ## The Python environments with the real Rays, outside of the clone
	$(call step,Ray environments)
	tools/ray-env/make.sh

TRIAL := $(CARGO_TARGET_DIR)/trial-nodes
trial-nodes: helm ## Run the image and the chart on virtual machines with real kubelets, as root (OSTLER=PATH for a binary that is built)
	$(call step,the disk of a node)
	tools/trial-nodes/build.sh $(CACHE)/trial-nodes
	$(call step,building the image)
	$(if $(OSTLER),,cargo build --release --bin ostler)
	rm -rf $(TRIAL) && mkdir -p $(TRIAL)
	strip -o $(TRIAL)/ostler $(or $(OSTLER),$(RELEASE)/ostler)
	GZIP_LEVEL=0 tools/dist/image.py $(TRIAL)/ostler $(TRIAL)/ostler.tar
	$(call step,the trial)
	unshare --net --pid --kill-child --mount-proc $(PYTHON) -B tools/trial-nodes/trial.py \
		$(CACHE)/trial-nodes $(CACHE)/helm-env/bin/helm $(TRIAL)/ostler.tar $(TRIAL)

fuzz-ray: ray-env ## Compare ray-exact with the real Ray on random inputs (SEEDS=FROM..TO or MINUTES=N)
	$(call step,building the oracle)
	cargo build --release --bin xtask
	$(RAY)/bin/python tools/ray/fuzz.py $(if $(MINUTES),--minutes $(MINUTES),--seeds $(or $(SEEDS),100000..105000))

# The modules of other versions than the newest are beside it.
KUBE := $(or $(VERSION),1.37)
KUBE_FLAGS := $(if $(filter 1.37,$(KUBE)),,-modfile=go-$(KUBE).mod -tags kube$(subst .,,$(KUBE)))
oracle-kube: ## Compare "does this pod fit on that node?" with kube-scheduler's filters (SEED=N, CASES=N, VERSION=1.34|1.36; SCORES=1 for its choice of a node)
	$(call step,kube-scheduler's filters (the first build takes some minutes))
	mkdir -p $(CACHE)
	cd tools/kube-oracle && nice go run -trimpath $(KUBE_FLAGS) . --seed $(or $(SEED),$$RANDOM) --cases $(or $(CASES),20000) $(if $(SCORES),--scores) \
		>$(CACHE)/kube-oracle-$(KUBE).jsonl
	$(call step,the comparison)
	cargo run --quiet --release --package xtask -- oracle kube $(CACHE)/kube-oracle-$(KUBE).jsonl

# Karpenter breaks ties at random, so the tests compare with answers that it has given.
KARPENTER = "$$(tools/controllers/build.sh --where)/karpenter-oracle"
oracle-karpenter: controllers ## Compare the nodes for generated manifests with Karpenter's (SEED=N, CASES=N)
	$(call step,building the comparison)
	$(bench-build) --bin xtask
	$(BENCH)/xtask oracle karpenter $(KARPENTER) \
		$(if $(SMALLEST),--seeds 200 --also 810019 --also 810500 --also 811549 --brief --answers tools/controllers/oracle/answers.json,--from $(or $(SEED),$$RANDOM) --seeds $(or $(CASES),2000))

oracle-karpenter-live: controllers ## Run such cases with the real scheduler, and expect every planned pod to run (SEED=N, CASES=N)
	cargo build --profile test --bins --test kubernetes
	rm -rf $(CARGO_TARGET_DIR)/cases && mkdir $(CARGO_TARGET_DIR)/cases
	-$(DEBUG)/xtask oracle karpenter $(KARPENTER) --brief --from $(or $(SEED),0) --seeds $(or $(CASES),20) --save $(CARGO_TARGET_DIR)/cases
	OSTLER_SCENARIOS=$(CARGO_TARGET_DIR)/cases OSTLER_BIN=$(DEBUG)/ostler $(SANDBOX) cargo test --test kubernetes -- --nocapture manifests::

bench-karpenter: controllers ## Time a plan for 10,000 pending pods of 500 constrained apps, beside Karpenter
	$(call step,building the benchmark)
	$(bench-build) --bin xtask
	$(BENCH)/xtask bench-karpenter $(KARPENTER) $(if $(SMALLEST),--apps 10)

bench-day: $(if $(LIVE),controllers) ## What generated days of jobs, web services and a mix cost (LIVE=1 on real control planes, beside Karpenter; TAKE_OVER=1 from its nodes; PREDICT=1 checks `savings --from`)
ifndef OSTLER
	$(call step,building ostler)
	$(bench-build) --bin ostler
endif
	@python3 tools/days/bench.py $(or $(OSTLER),$(BENCH)/ostler) $(if $(LIVE),--live) $(if $(PREDICT),--predict) $(if $(SMALLEST),--smallest) $(if $(KEEP),--keep) \
		$(KIND:%=--kind %) $(HOURS:%=--hours %) $(SPEED:%=--speed %) $(POLICY:%=--policy %) $(FEATURE_GATES:%=--feature-gates %) \
		$(if $(TAKE_OVER),--take-over) $(if $(DELETION_COSTS),--deletion-costs) $(if $(SEEDS),--seeds $(SEEDS))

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

bench-offerings: kube-lab ## Time to plan and memory with every EC2 type, for 1,000 pending pods (SEARCH=DURATION sets cost.search)
	$(call step,building ostler and the benchmark)
	$(bench-build) --bin ostler --example offerings
	$(BENCH)/examples/offerings $(BENCH)/ostler $(if $(SMALLEST),1,50) $(SEARCH)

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

bench-libraries: ray-env ## Machine-seconds and time to the result of Data, Train, Tune and Serve, beside Ray's own autoscaler (RUNS=N)
	$(call step,building ostler)
	$(bench-build) --bin ostler
	$(SANDBOX) $(RAY)-libraries/bin/python tools/ray/libraries.py $(BENCH)/ostler $(if $(SMALLEST),--only tune --runs 1 --count 1 --seconds 3,$(RUNS:%=--runs %))

bench-prediction: ray-env ## Record a Ray job under Ray's own autoscaler, predict Ostler's machine time, and run it under Ostler
	$(call step,building ostler)
	$(bench-build) --bin ostler
	$(SANDBOX) $(RAY)/bin/python tools/ray/prediction.py $(BENCH)/ostler $(if $(SMALLEST),--smallest)

bench-aws: ray-env ssh-env moto-env ## Time launching and listing many machines on a simulated AWS, also with Ray's node provider (MACHINES=N)
	cargo build --profile test --bin ostler --test aws --test ssh
	MACHINES=$(or $(MACHINES),1000) OSTLER_BIN=$(DEBUG)/ostler $(SANDBOX) cargo test --test aws --test ssh -- --nocapture --test-threads 1 from_aws many_machines

bench-handover: controllers ## Time the switch from Karpenter and back (NODES=N)
	cargo build --profile test --bin ostler --test machines
	NODES=$(or $(NODES),200) OSTLER_BIN=$(DEBUG)/ostler $(SANDBOX) cargo test --test machines -- --nocapture in_place::

bench-queries: moto-env slurm ## Ten minutes of Polars queries each on workers from Slurm and from AWS (MINUTES=N)
	cargo build --profile test --bin ostler --test slurm --test aws
	MINUTES=$(or $(MINUTES),10) OSTLER_BIN=$(DEBUG)/ostler $(SANDBOX) cargo test --test slurm --test aws -- --nocapture no_query_fails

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

docs: ## Update the generated pages in docs/reference
	UPDATE_DOCS=1 UPDATE_EXPECT=1 cargo test --workspace --exclude ostler-e2e -- reference stale fresh docs generated::

.PHONY: help demo demo-polars demo-kubernetes dist picture quick test check lint docs fuzz-ray oracle-kube oracle-karpenter oracle-karpenter-live \
	lint-env image-packages slurm polars-env kube-lab controllers helm browser-env ssh-env moto-env ray-env \
	bench-day bench-ray bench-kuberay bench-latency bench-aws bench-queries bench-idle bench-page bench-kubernetes bench-kubernetes-load bench-kubernetes-idle \
	bench-handover bench-karpenter bench-libraries bench-offerings bench-plan bench-polars bench-prediction bench-store bench-week
