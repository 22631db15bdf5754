# The manual as a searchable site. `make site` builds it.
site_name: Ostler
site_dir: target/site
strict: true

theme:
  name: readthedocs
  # Pygments colours the examples during the build, so the site loads nothing from other hosts.
  highlightjs: false
extra_css: [site.css]
hooks: [tools/docs/hooks.py]
watch: [ARCHITECTURE.md, CHANGELOG.md, CONTRIBUTING.md, SECURITY.md]

extra:
  # Where a browser finds the repository's files, such as https://git.example/ostler/blob/main. Without it, a link to a
  # source file or a manifest becomes its path.
  repository_url: !ENV [REPOSITORY_URL, ""]

markdown_extensions:
  - toc:
      permalink: true
      # The same anchors as on GitHub.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
  - pymdownx.highlight: {noclasses: true}
  - pymdownx.superfences

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

# Their own index lists the design decisions.
not_in_nav: /internals/adr/0*.md

nav:
  - Overview: README.md
  - Getting started:
      - getting-started/installing.md
      - getting-started/first-launch.md
      - getting-started/concepts.md
      - getting-started/commands.md
      - limitations.md
  - Kubernetes:
      - guides/savings.md
      - getting-started/eks.md
      - guides/cluster-autoscaler.md
      - Other clusters: guides/kubernetes.md
      - guides/machines.md
      - guides/scale-down.md
      - guides/moves.md
  - Ray and Polars:
      - guides/ray.md
      - guides/kuberay.md
      - guides/polars.md
  - Every workload:
      - guides/on-call.md
      - guides/troubleshooting.md
      - guides/operating.md
      - guides/shadow.md
      - guides/limits.md
      - guides/headroom.md
      - guides/scenarios.md
  - Providers:
      - providers/README.md
      - providers/aws.md
      - providers/karpenter.md
      - providers/cluster-api.md
      - providers/externalgrpc.md
      - providers/slurm.md
      - providers/ssh.md
      - providers/custom.md
      - providers/ownership.md
      - providers/failures.md
  - Reference:
      - reference/configuration.md
      - reference/cli.md
      - reference/scenarios.md
      - reference/simulator.md
      - reference/limits.md
      - reference/stores.md
      - reference/replicas.md
      - reference/actions.md
      - reference/status.md
      - reference/web-console.md
      - reference/api.md
      - reference/metrics.md
      - reference/alerts.md
      - reference/reasons.md
      - reference/errors.md
      - reference/machines.md
      - reference/prices.md
      - reference/savings.md
      - reference/scale-up.md
      - reference/scale-down.md
      - reference/moves.md
      - reference/kubernetes-apis.md
      - reference/api-server.md
      - reference/defaults.md
      - reference/karpenter.md
      - reference/cluster-autoscaler.md
      - reference/ray.md
      - reference/kuberay.md
      - reference/polars.md
      - benchmarks.md
  - The project:
      - CHANGELOG.md
      - CONTRIBUTING.md
      - SECURITY.md
  - Internals:
      - ARCHITECTURE.md
      - internals/adr/README.md
      - internals/testing.md
      - internals/releasing.md
      - internals/recipes/add-a-provider.md
      - internals/recipes/add-a-setting.md
      - internals/recipes/add-a-scenario.md
      - internals/recipes/add-a-keep-rule.md
      - internals/kubernetes-planner.md
      - internals/scale-up.md
      - internals/scale-down.md
      - internals/kubernetes-filters.md
      - internals/savings.md
      - internals/ray-differences.md
      - internals/ray-behaviours.md
      - internals/ray-wire.md
