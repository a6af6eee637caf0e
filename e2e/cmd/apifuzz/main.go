// Command apifuzz sends Kafka requests with extreme field values to a node and checks its resource
// limits and availability.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/e2e/apifuzz"
	"github.com/troupe-mq/troupe/e2e/internal/standalone"
)

const help = `Start a node limited to 256 MiB and 512 file descriptors, and send it every request version with
extreme field values, individually and in pairs. --seed determines the requests.

The run fails and reports the current requests if the node exits, responds too slowly to another
client, exceeds its memory limit by 25%, retains resources a minute after the last connection
closes, or cannot read its data after a restart.`

func main() {
	if err := command().Execute(); err != nil {
		fmt.Fprintln(os.Stderr, "apifuzz:", err)
		os.Exit(1)
	}
}

func command() *cobra.Command {
	plan := apifuzz.Plan{Logf: standalone.Logf}
	limits := apifuzz.Limits{Memory: apifuzz.MemoryLimit * 5 / 4, ReleaseTimeout: time.Minute}

	c := &cobra.Command{
		Use:           "apifuzz",
		Short:         "Fuzz a node's Kafka API with extreme field values",
		Long:          help,
		Args:          cobra.NoArgs,
		SilenceUsage:  true,
		SilenceErrors: true,
		Example: "  go run ./e2e/cmd/apifuzz --duration 1h\n" +
			"  go run ./e2e/cmd/apifuzz --seed 7 --api 'Produce v13'",
		RunE: func(*cobra.Command, []string) error {
			ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
			defer stop()

			return standalone.Run("apifuzz", func(h *standalone.Host) error {
				target := apifuzz.StartNode(h)
				report, err := apifuzz.Run(ctx, target, limits, plan)
				standalone.Logf("%d requests, peak memory %d MiB, maximum probe latency %s during: %s",
					report.Sent, report.Memory>>20, report.MaxLatency.Round(time.Millisecond), report.MaxLatencyCases)
				standalone.Logf("%s", report.ValidRequestSummary)
				return err
			})
		},
	}

	c.Flags().DurationVar(&plan.Duration, "duration", 10*time.Minute, "duration of the run")
	c.Flags().Uint64Var(&plan.Seed, "seed", uint64(time.Now().UnixNano()), "random seed for request selection and order")
	c.Flags().IntVar(&plan.Cases, "cases", 0, "maximum number of requests; 0 is unlimited")
	c.Flags().IntVar(&plan.Clients, "clients", 4, "number of concurrent fuzzing clients")
	c.Flags().StringVar(&plan.APIPrefix, "api", "", "restrict requests to an API or API version, such as 'Fetch v18'")
	c.Flags().DurationVar(&limits.MaxLatency, "max-latency", time.Second,
		"maximum response time for a well-behaved client")

	return c
}
