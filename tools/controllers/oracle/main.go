// This program asks Karpenter's scheduling package which nodes it would buy. `xtask oracle karpenter` writes one
// question on each line of its input, and reads one answer from each line of its output.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/karpenter/pkg/operator/options"
)

type question struct {
	Offerings []offering
	// Nodes exist already. Each has the name of its offering as its value.
	Nodes map[string]string
	// Objects are pods, DaemonSets and storage, as the API server has them.
	Objects []json.RawMessage
}

type offering struct {
	Name        string
	Pool        string
	Labels      map[string]string
	Taints      []corev1.Taint
	Allocatable corev1.ResourceList
	Price       float64
}

type answer struct {
	// Bought has the offering of each new node.
	Bought []string `json:"bought"`
	// Pending has the names of the pods that got no node.
	Pending []string `json:"pending"`
	// Seconds is the time of the first call of Solve alone.
	Seconds float64 `json:"seconds"`
}

func main() {
	if err := serve(); err != nil {
		fmt.Fprintln(os.Stderr, "karpenter-oracle:", err)
		os.Exit(1)
	}
}

func serve() error {
	log.SetLogger(logr.Discard())
	defaults := &options.Options{}
	flags := &options.FlagSet{FlagSet: flag.NewFlagSet("karpenter", flag.ContinueOnError)}
	defaults.AddFlags(flags)
	if err := defaults.Parse(flags); err != nil {
		return err
	}
	ctx := defaults.ToContext(context.Background())

	input := json.NewDecoder(os.Stdin)
	output := json.NewEncoder(os.Stdout)
	for {
		var asked question
		if err := input.Decode(&asked); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}

		found, err := solve(ctx, asked)
		if err != nil {
			return err
		}
		if err := output.Encode(found); err != nil {
			return err
		}
	}
}
