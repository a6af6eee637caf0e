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

// Timeouts for the whole self-test and for each clock check.
const (
	selfTestTimeout   = time.Minute
	clockCheckTimeout = 5 * time.Second
)

func selfTestCommand() *cobra.Command {
	var a adminClient
	var dir, brokers string
	var nodes, set []string
	var asJSON bool
	c := &cobra.Command{
		Use: "self-test", Short: "Measure disk performance, network latency and clock skew", Args: cobra.NoArgs,
		Long: `Measure disk sync latency and write throughput with a temporary file, the round-trip time to each broker, and the clock
skew between this machine and each node. Exit with code 1 if a test fails. Slow results are reported but do not fail.`,
		Example: "  troupe self-test --dir /var/lib/troupe\n  troupe self-test --brokers a.example:9092 --address a.example:9094,b.example:9094",
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cli.SignalContext(c), selfTestTimeout)
			defer cancel()
			client, err := a.newHTTPClient()
			if err != nil {
				return err
			}
			all := selftest.CheckDisk(ctx, dir)
			if brokers != "" {
				network, err := checkNetwork(ctx, brokers, set)
				if err != nil {
					return err
				}
				all = append(all, network...)
			}
			for _, node := range nodes {
				all = append(all, a.checkClock(ctx, client, node))
			}
			return printSelfTest(c, all, asJSON)
		},
	}
	f := c.Flags()
	f.StringVar(&dir, "dir", ".", "directory on the disk to test")
	f.StringVarP(&brokers, "brokers", "b", "", "bootstrap servers (host:port) for the network test")
	f.StringArrayVarP(&set, "config-opt", "X", nil, "connection setting, as name=value (see troupe profile --help)")
	f.StringSliceVar(&nodes, "address", nil, "HTTP addresses (metrics.listen) of the nodes for the clock skew test")
	a.addCAFlag(f)
	addFormatFlags(c, &asJSON)
	return c
}

// checkNetwork measures the latency to each broker. A connection failure is returned as a failed
// result, not as an error.
func checkNetwork(ctx context.Context, brokers string, set []string) ([]selftest.Result, error) {
	k, err := cli.Connect(ctx, version(), brokers, set)
	if errors.As(err, new(cli.Failure)) {
		return []selftest.Result{
			{Test: "network", Subject: brokers, Result: "failed", Measured: "cannot connect to any broker"},
		}, nil
	}
	if err != nil {
		return nil, err
	}
	defer k.Close()
	return selftest.CheckNetwork(ctx, k), nil
}

func (a adminClient) checkClock(ctx context.Context, client *http.Client, node string) selftest.Result {
	a.address = node
	ctx, cancel := context.WithTimeout(ctx, clockCheckTimeout)
	defer cancel()
	sent := time.Now()
	resp, err := a.sendRequest(ctx, client, http.MethodGet, "/healthz", "")
	if err != nil {
		return selftest.Result{
			Test:     "clock",
			Subject:  a.redactedURL(),
			Result:   "failed",
			Measured: errors.Unwrap(err).Error(),
		}
	}
	_ = resp.Body.Close() // Only the Date header is needed.
	return selftest.CheckClock(a.redactedURL(), sent, time.Now(), resp.Header)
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
		return runtimeError{errors.New("one or more self-tests failed")}
	}
	return nil
}
