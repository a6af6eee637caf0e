package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/selftest"
)

// selfTestTime is how long a self-test may take in all, and clockTime how long a node to tell the
// time.
const (
	selfTestTime = time.Minute
	clockTime    = 5 * time.Second
)

func selfTestCommand() *cobra.Command {
	var a admin
	var dir, brokers string
	var nodes, set []string
	var asJSON bool
	c := &cobra.Command{
		Use: "self-test", Short: "Measure the disk, the network and the clocks that a node depends on", Args: cobra.NoArgs,
		Long: `Measures how fast the disk below a directory syncs and writes (in a file of its own, for some seconds), how long the brokers of a
running cluster take to answer, and whether clocks agree with this machine's. Exit code 1 if something failed; what is slow is said.`,
		Example: "  troupe self-test --dir /var/lib/troupe\n  troupe self-test --brokers a.example:9092 --address a.example:9094,b.example:9094",
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cli.Interruptible(c), selfTestTime)
			defer cancel()
			asker, err := a.client()
			if err != nil {
				return err
			}
			all := selftest.CheckDisk(ctx, dir)
			if brokers != "" {
				network, err := networkOf(ctx, brokers, set)
				if err != nil {
					return err
				}
				all = append(all, network...)
			}
			for _, node := range nodes {
				all = append(all, a.clock(ctx, asker, node))
			}
			return printSelfTest(c, all, asJSON)
		},
	}
	f := c.Flags()
	f.StringVar(&dir, "dir", ".", "a directory on the disk that is, or is to be, a node's")
	f.StringVarP(&brokers, "brokers", "b", "", "host:port of any brokers, to measure the network")
	f.StringArrayVarP(&set, "config-opt", "X", nil, "name=value, a setting of the connection (see troupe profile --help)")
	f.StringSliceVar(&nodes, "address", nil, "metrics.listen of nodes, to compare clocks")
	a.trusts(f)
	forPrograms(c, &asJSON)
	return c
}

// networkOf measures the brokers of a cluster. That none answers is a result like others.
func networkOf(ctx context.Context, brokers string, set []string) ([]selftest.Result, error) {
	k, err := cli.Connect(ctx, version(), brokers, set)
	if errors.As(err, new(cli.Failure)) {
		return []selftest.Result{{Test: "network", Subject: brokers, Result: "failed", Measured: "no broker answers"}}, nil
	}
	if err != nil {
		return nil, err
	}
	defer k.Close()
	return selftest.CheckNetwork(ctx, k), nil
}

func (a admin) clock(ctx context.Context, asker *http.Client, node string) selftest.Result {
	a.address = node
	ctx, cancel := context.WithTimeout(ctx, clockTime)
	defer cancel()
	sent := time.Now()
	answer, err := a.send(ctx, asker, http.MethodGet, "/healthz", "")
	if err != nil {
		return selftest.Result{Test: "clock", Subject: a.shown(), Result: "failed", Measured: errors.Unwrap(err).Error()}
	}
	_ = answer.Body.Close() // the head says it
	return selftest.CheckClock(a.shown(), sent, time.Now(), answer.Header)
}

func printSelfTest(c *cobra.Command, all []selftest.Result, asJSON bool) error {
	if asJSON {
		if err := printJSON(c, all); err != nil {
			return err
		}
	} else {
		w := tabwriter.NewWriter(c.OutOrStdout(), 0, 0, 2, ' ', 0)
		fmt.Fprintln(w, "TEST\tSUBJECT\tRESULT\tMEASURED")
		for _, r := range all {
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", r.Test, r.Subject, r.Result, r.Measured)
		}
		w.Flush()
	}
	if slices.ContainsFunc(all, func(r selftest.Result) bool { return !r.Passed() }) {
		return failure{errors.New("a node would have trouble here")}
	}
	return nil
}
