# shellcheck shell=sh
# The scripts that build Kubernetes and its controllers read this file. They share compiled packages only if they
# use the same release of Go, and Karpenter needs a recent one. The `go` command downloads it as it does a module.
export GOTOOLCHAIN=go1.27.5
# The programs are stripped, so debug information would be compiled in vain.
export GOFLAGS="${GOFLAGS-} -gcflags=all=-dwarf=false"
# The compiler spends much of its time on collecting garbage.
export GOGC=400
