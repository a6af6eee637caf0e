package main

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	timing "github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/explain"
)

// withSlow gives the client's explanations one that only a node can tell.
func withSlow(noun *cobra.Command) *cobra.Command {
	a := &admin{}
	var watch time.Duration
	c := &cobra.Command{
		Use: "slow", Short: "Where the time of writes goes on a node, and what would make them faster", Args: cobra.NoArgs,
		Long: "Watches what the node at --address takes for which step of a write. It tells only its own machine.",
		RunE: func(c *cobra.Command, _ []string) error {
			format, err := cli.FormatOf(c)
			if err != nil {
				return err
			}
			ctx := cli.Interruptible(c)
			var before, after timing.Snapshot
			if err := a.ask(ctx, http.MethodGet, "/debug/stages", nil, &before); err != nil {
				return err
			}
			if err := pause(ctx, watch); err != nil {
				return failure{err}
			}
			if err := a.ask(ctx, http.MethodGet, "/debug/stages", nil, &after); err != nil {
				return err
			}
			return slowness(a.shown(), after.Since(before), watch).Print(cli.NewPrinter(c, format))
		},
	}
	a.flag(c)
	c.Flags().DurationVar(&watch, "watch", 5*time.Second, "how long to watch")
	noun.AddCommand(c)
	return noun
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// steps are where the time of a write may go, and what to do about each.
var steps = []struct {
	stage, why string
	mend       []string
}{
	{"sync", "the disk takes long to make writes durable", []string{"troupe self-test --dir DATA.DIR   # on this machine", "give the node a faster disk, or one that it does not share"}},
	{"wait", "writes wait for the disk, which is busy with those before them", []string{"troupe self-test --dir DATA.DIR   # on this machine", "move partitions to other nodes: troupe cluster status"}},
	{"replicate", "the other nodes take longer than this one", []string{"troupe explain slow --address OTHER   # on each of them", "troupe self-test --brokers OTHERS   # what the network takes"}},
	{"queue", "writes wait for a processor", []string{"give the node more processors, or move partitions to other nodes"}},
	{"answer", "clients take their answers slowly, or the network does", []string{"troupe cluster connections   # who is there"}},
}

// quick is below what a write takes of which nobody says that it is slow.
const quick = 10 * time.Millisecond

// slowness says where the time of writes went.
func slowness(node string, r timing.Snapshot, watch time.Duration) *explain.Explanation {
	e := &explain.Explanation{About: "the node at " + node, Findings: []explain.Cause{}}
	all := r["request"]
	if all.Count == 0 {
		e.Is = fmt.Sprintf("was asked to write nothing in %s", watch)
		return e
	}
	usual, worst := time.Duration(all.Quantile(0.5)), time.Duration(all.Quantile(0.99))
	e.Is = fmt.Sprintf("answered %d writes in %s: half of them within %s, 99 of 100 within %s", all.Count, watch, short(usual), short(worst))
	if worst < quick {
		e.Is += ". That is not slow: look at the clients (linger.ms, max.in.flight.requests.per.connection)"
		return e
	}
	largest := 0
	for i := range steps {
		if r[steps[i].stage].Quantile(0.99) > r[steps[largest].stage].Quantile(0.99) {
			largest = i
		}
	}
	var evidence []string
	for _, s := range steps {
		c := r[s.stage]
		evidence = append(evidence, fmt.Sprintf("%-9s %8s at the median, %8s at the 99th of 100", s.stage, short(time.Duration(c.Quantile(0.5))), short(time.Duration(c.Quantile(0.99)))))
	}
	e.Add(steps[largest].why, evidence, steps[largest].mend)
	return e
}

// short is a time in three digits.
func short(d time.Duration) string {
	digit := time.Microsecond
	for d >= 1000*digit {
		digit *= 10
	}
	return d.Round(digit).String()
}
