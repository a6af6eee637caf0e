package main

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"os"
	"slices"
	"strings"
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
	var dir, bucket string
	var nodes []string
	var asJSON bool
	c := &cobra.Command{
		Use: "self-test", Short: "Measure disk performance, network latency and clock skew", Args: cobra.NoArgs,
		Long: `Measure disk sync latency and write throughput with a temporary file, the round-trip time to each broker, and the clock
skew between this machine and each node. Exit with code 1 if a test fails. Slow results are reported but do not fail.
The network test requires --brokers or --profile, and the clock test requires --address.`,
		Example: "  troupe self-test --dir /var/lib/troupe\n  troupe self-test --brokers a.example:9092 --address a.example:9094,b.example:9094",
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cli.SignalContext(c), selfTestTimeout)
			defer cancel()

			all := selftest.CheckDisk(ctx, dir)
			target := cmp.Or(c.Flag("brokers").Value.String(), c.Flag("profile").Value.String())
			if target != "" {
				network, err := checkNetwork(ctx, cli.ToolFromFlags(c), target)
				if err != nil {
					return err
				}
				all = append(all, network...)
			}
			for _, node := range nodes {
				all = append(all, a.checkClock(ctx, node))
			}
			if url := cmp.Or(bucket, os.Getenv("TROUPE_OBJECT_STORE_URL")); url != "" {
				all = append(all, selftest.CheckBucket(ctx, url))
			}

			return printSelfTest(c, all, asJSON)
		},
	}

	f := c.Flags()
	f.StringVar(&dir, "dir", ".", "directory on the disk to test")
	f.StringVar(&bucket, "object-store", "", "URL of a bucket to test (default $TROUPE_OBJECT_STORE_URL)")
	a.addConnectionFlags(c)
	f.StringSliceVar(&nodes, "address", nil, "HTTP addresses (http.listen) of the nodes for the clock skew test")
	a.addCAFlag(f)
	addFormatFlags(c, &asJSON)
	return c
}

// checkNetwork measures the latency to each broker. A connection failure is returned as a failed
// result, not as an error.
func checkNetwork(ctx context.Context, t *cli.Tool, target string) ([]selftest.Result, error) {
	t.Version = version()
	k, err := t.Dial(ctx)
	if errors.As(err, new(cli.Failure)) {
		cause, _, _ := strings.Cut(err.Error(), "\n")
		return []selftest.Result{{Test: "network", Subject: target, Result: "failed", Measured: cause}}, nil
	}
	if err != nil {
		return nil, err
	}
	defer k.Close()

	return selftest.CheckNetwork(ctx, k), nil
}

func (a adminClient) checkClock(ctx context.Context, node string) selftest.Result {
	a.address = node
	ctx, cancel := context.WithTimeout(ctx, clockCheckTimeout)
	defer cancel()

	sent := time.Now()
	resp, err := a.request(ctx, http.MethodGet, "/healthz", nil)
	if err != nil {
		return selftest.Result{
			Test:     "clock",
			Subject:  a.redactedURL(),
			Result:   "failed",
			Measured: err.Error(),
		}
	}

	_ = resp.Body.Close() // Only the Date header is needed.
	return selftest.CheckClock(a.redactedURL(), sent, time.Now(), resp.Header)
}

func printSelfTest(c *cobra.Command, all []selftest.Result, asJSON bool) error {
	if err := cli.NewPrinter(c, ifElse(asJSON, "json", "text")).PrintRows(all); err != nil {
		return runtimeError{err}
	}

	if slices.ContainsFunc(all, func(r selftest.Result) bool { return !r.Passed() }) {
		return runtimeError{errors.New("one or more self-tests failed")}
	}
	return nil
}
