# The programs that tests, demos and benchmarks need. Each is installed once, outside of the clone, in $(CACHE).
CONDA := tools/conda/make-env.sh

# The linters and type checkers for other languages than Rust.
lint-env:
	tools/lint/make-env.sh

# The Debian packages that the container image takes files from.
image-packages:
	cd tools/dist && python3 -c 'import image; image.debian_files()'

# Slurm and munge.
slurm:
	tools/debian/unpack.sh $(CACHE)/slurm slurmctld slurmd slurm-client slurm-wlm-basic-plugins munge

# The Python environment with gRPC tools and an HTTP fuzzer.
polars-env:
	tools/polars/make-env.sh

# MkDocs, which builds the manual as a site.
site-env:
	tools/docs/make-env.sh

# The newest Kubernetes, which conda-forge lacks (10 minutes the first time).
kube-lab:
	$(call step,Kubernetes)
	tools/kube-lab/build.sh

# KubeRay, Karpenter and Cluster API for the tests (5 minutes after `make kube-lab`).
controllers: kube-lab
	$(call step,the controllers for the tests)
	tools/controllers/build.sh

# The CRDs of the oldest and the newest supported Karpenter.
karpenter-crds:
	tools/controllers/karpenter-crds.sh

# The newest supported core of Karpenter.
newest-karpenter:
	tools/controllers/newest-karpenter.sh

helm:
	$(CONDA) $(CACHE)/helm-env kubernetes-helm==3.19.0

# promtool, which tests the alert rules. Older releases of Debian have it in the package of the server.
prometheus-env:
	tools/debian/unpack.sh $(CACHE)/$@ $$(apt-cache show promtool >/dev/null 2>&1 && echo promtool || echo prometheus)

kubernetes-env:
	$(CONDA) $(CACHE)/$@ kubernetes-{server,client}==1.34.3 etcd==3.4.16

oldest-kubernetes-env:
	$(CONDA) $(CACHE)/$@ kubernetes-{server,client}==1.31.4 etcd==3.4.16

# Chromium and what drives it (half a minute the first time).
browser-env:
	@tools/browser-env/make.sh

# sshd and rsync.
ssh-env:
	tools/debian/unpack.sh $(CACHE)/ssh-env openssh-server rsync

# A mock of AWS.
moto-env:
	tools/moto/make-env.sh

# The Python environments with the real Rays.
ray-env:
	$(call step,Ray environments)
	tools/ray-env/make.sh

newest-ray-env:
	tools/ray-env/make.sh $(NEWEST_RAY)

.PHONY: lint-env image-packages slurm polars-env kube-lab controllers helm kubernetes-env oldest-kubernetes-env \
	karpenter-crds newest-karpenter prometheus-env browser-env ssh-env moto-env ray-env newest-ray-env site-env
