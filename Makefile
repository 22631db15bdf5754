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
NEWEST_RAY := 2.61.0
RAY := $(CACHE)/ray-$(NEWEST_RAY)
export PYTHON := $(or $(PYTHON),python3)
HAS_PYTHON = $(shell $(PYTHON) -c 'import sys; assert sys.version_info >= (3, 14)' 2>/dev/null && echo yes)
CHECKED_PYTHON = $(if $(HAS_PYTHON),$(PYTHON),$(error install Python 3.14 or newer, or set PYTHON to it))
SUITE = $(CHECKED_PYTHON) tools/suite/run.py
SANDBOX := tools/suite/sandbox.sh
step = @printf '\n==> %s\n' "$(1)"
list = @sed -nE 's/^([a-z%-]+):.*\#\# /\1\t/p' $(1) | sed 's/^test-%/test-PART/' | expand -t $(2)

# Some systems have variables with these names, so only the command line may set them.
NAME :=
COMMIT :=

include tools/environments.mk tools/benchmarks.mk

help: ## Show this list
	$(call list,Makefile,18)

# Somebody waits for this first build, and does not edit its code.
demo demo-polars demo-kubernetes: export CARGO_INCREMENTAL = 0

build-tools:
	@$(CHECKED_PYTHON) tools/suite/needs.py

demo: build-tools ## Scale a real Ray cluster (KEEP=1 leaves it running)
	$(call step,installing Ray and building ostler (up to ten minutes the first time))
	@trap 'kill %1 2>/dev/null || true' EXIT; cargo build --bin ostler & tools/ray-env/make.sh $(NEWEST_RAY); wait $$!
	$(call step,the demo)
	$(RAY)/bin/python tools/demo/ray.py $(DEBUG)/ostler

demo-polars: build-tools ## Scale the workers of a Polars cluster
	$(call step,building ostler (up to ten minutes the first time))
	cargo build --bin ostler
	$(call step,the demo)
	$(PYTHON) tools/polars/demo.py $(DEBUG)/ostler

demo-kubernetes: build-tools kubernetes-env ## Scale a real Kubernetes cluster (KEEP=1 leaves it running)
	$(call step,building ostler (up to ten minutes the first time))
	cargo build --bin ostler --example kubernetes_demo
	$(call step,the demo)
	KUBE_LAB=$${KUBE_LAB:-$(CACHE)/kubernetes-env/run} $(DEBUG)/examples/kubernetes_demo $(DEBUG)/ostler

TRIPLE_amd64 := x86_64-unknown-linux-gnu
TRIPLE_arm64 := aarch64-unknown-linux-gnu
TRIPLE = $(or $(TRIPLE_$(ARCH)),$(error ARCH is amd64 or arm64, not $(ARCH)))

dist: helm ## Build a wheel, a tarball, an image and the chart (ARCH=arm64 for Arm)
	$(call step,building the packages (about 30 minutes on two cores the first time))
	$(if $(ARCH),rustup target add $(TRIPLE))
	tools/dist/package.sh dist$(ARCH:%=/%) --release --zig --compatibility manylinux_2_17 \
		$(if $(ARCH),--target $(TRIPLE))

picture: browser-env ## Update the picture in the README
	cargo build --bin ostler
	$(CACHE)/browser-env/bin/python tools/browser/picture.py $(DEBUG)/ostler docs/demo.png

quick: ## Format, and run the tests of what was edited
	@$(SUITE) quick

test: ## Run the short tier of tests
	@$(SUITE) short

test-all: ## Run both tiers of tests, and the lints
	@$(SUITE) all

check: ## Run the lints and the tests that need no other system
	@$(SUITE) lint rust docs

lint: ## Check formatting, lints, types and released names
	@$(SUITE) lint

test-%: ## Run one part, such as ray; see docs/internals/testing.md
	@$(SUITE) $* $(LIMIT_SECONDS:%=--seconds=%) $(COMMIT:%=--commit=%)

TRIAL := $(CARGO_TARGET_DIR)/trial-nodes
trial-nodes: helm ## Run the chart on virtual machines with real kubelets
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

bench: $(NAME:%=bench-%) ## List the benchmarks, or run one (NAME=day)
	$(if $(NAME),,$(call list,tools/benchmarks.mk,24))

docs: ## Update the generated pages in docs/reference
	UPDATE_DOCS=1 UPDATE_EXPECT=1 cargo test --workspace --exclude ostler-e2e -- reference stale fresh docs generated::

site: site-env ## Build the manual as a searchable site in target/site (SERVE=1 serves it)
	$(CACHE)/site-env/bin/mkdocs $(if $(SERVE),serve,build)

.PHONY: help build-tools demo demo-polars demo-kubernetes dist picture quick test test-all check lint trial-nodes bench \
	docs site
