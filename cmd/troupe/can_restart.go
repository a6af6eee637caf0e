package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/protocol/backoff"
)

const (
	canRestartPollInterval = 500 * time.Millisecond
	maxPartitionsPerReason = 10
)

func canRestartCommand(a *adminClient) *cobra.Command {
	var wait, asJSON bool
	var timeout time.Duration
	c := &cobra.Command{
		Use: "can-restart NODE", Short: "Check whether a node can be stopped safely", Args: cobra.ExactArgs(1),
		Long: `Check that stopping a node would not cause any partition to lose quorum, reject acks=all writes or interrupt a
repair. Exit with code 0 if it is safe. Otherwise, list the affected partitions and exit with code 1.`,
		RunE: func(c *cobra.Command, args []string) error {
			if !wait {
				timeout = 0
			}

			resp, err := a.pollCanRestart(c.Context(), c.ErrOrStderr(), args[0], time.Now().Add(timeout))
			switch {
			case err != nil: // There is no result to print.
			case asJSON:
				err = printJSON(c, resp)
			case resp.Safe:
				fmt.Fprintf(c.OutOrStdout(), "node %s can be stopped\n", args[0])
			default:
				printStopBlockers(c.OutOrStdout(), resp.Reasons)
			}

			if err == nil && !resp.Safe {
				return runtimeError{fmt.Errorf("node %s should not be stopped now", args[0])}
			}
			return err
		},
	}

	c.Flags().BoolVar(&wait, "wait", false, "wait until the node can be stopped")
	c.Flags().DurationVar(&timeout, "timeout", 10*time.Minute, "maximum duration of --wait")
	addFormatFlags(c, &asJSON)
	return c
}

// pollCanRestart repeats the check until it passes or the deadline expires. It retries network errors,
// because the queried node may be restarting.
func (a *adminClient) pollCanRestart(
	ctx context.Context, progress io.Writer, id string, deadline time.Time,
) (adminapi.RestartCheck, error) {
	last := ""
	for {
		var resp adminapi.RestartCheck
		err := a.requestJSON(ctx, http.MethodGet, "/admin/can-restart", url.Values{"node": {id}}, &resp)
		failed := err != nil && !errors.Is(err, errNoResponse)
		if resp.Safe || failed || !time.Now().Before(deadline) {
			return resp, err
		}

		reason := fmt.Sprint(err)
		if len(resp.Reasons) > 0 {
			reason = resp.Reasons[0]
		}
		if reason != last {
			fmt.Fprintln(progress, "waiting:", reason)
			last = reason
		}

		if err := backoff.Sleep(ctx, canRestartPollInterval); err != nil {
			return resp, runtimeError{err}
		}
	}
}

// printStopBlockers prints "PARTITION: REASON" lines, up to maxPartitionsPerReason for each reason.
func printStopBlockers(out io.Writer, lines []string) {
	counts := map[string]int{}
	for _, line := range lines {
		_, reason, _ := strings.Cut(line, ": ")
		counts[reason]++
		if counts[reason] <= maxPartitionsPerReason {
			fmt.Fprintln(out, line)
		}
	}

	for _, reason := range slices.Sorted(maps.Keys(counts)) {
		if omitted := counts[reason] - maxPartitionsPerReason; omitted > 0 {
			fmt.Fprintf(out, "and %d more (see --format json): %s\n", omitted, reason)
		}
	}
}
