package explain

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/client/evidence"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/groups"
	"github.com/troupe-mq/troupe/protocol/backoff"
	"github.com/troupe-mq/troupe/protocol/lag"
)

const (
	sampleInterval     = time.Second
	coordinatorTimeout = 10 * time.Second // leaves time to diagnose an unavailable coordinator
)

func lagCommand(t *cli.Tool, status StatusSource) *cobra.Command {
	var watch time.Duration
	run := runWithSurvey(t, status,
		func(ctx context.Context, s *cli.Session, survey *clusterSurvey, name string) (*Explanation, error) {
			return explainLag(ctx, s, survey, name, watch)
		})
	c := &cobra.Command{
		Use:               "lag GROUP",
		Short:             "Diagnose consumer group lag",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: groups.CompleteGroups(t),
		RunE: func(c *cobra.Command, args []string) error {
			t.Timeout += max(watch, 0) // sampling does not count toward --timeout
			return run(c, args)
		},
	}

	c.Flags().DurationVar(&watch, "watch", 20*time.Second,
		"maximum sampling duration; sampling ends as soon as the evidence is sufficient")
	return c
}

// explainLag samples a group until the diagnosis is final or watch has elapsed.
func explainLag(
	ctx context.Context, s *cli.Session, survey *clusterSurvey, name string, watch time.Duration,
) (*Explanation, error) {
	var history []diagnosis.Sample
	reloaded := false
	for deadline := time.Now().Add(watch); ; {
		g, lags, err := sampleGroup(ctx, s, name)
		if err != nil {
			return explainUnavailableGroup(ctx, survey, name, err)
		}
		g.History = history

		// A dead-letter failure is reported after a delay, so the first status may lack it.
		hasFullWindow := len(history) > 0 && g.Time.Sub(history[0].Time) >= diagnosis.Window
		if g.Share && hasFullWindow && !reloaded {
			survey.reloadStatus(ctx)
			reloaded = true
		}
		survey.addReportedCauses(&g)

		// Reading a backlog is expensive, and affects the diagnosis only after a full window.
		_, final := g.Diagnose()
		expired := !g.Time.Before(deadline)
		if final || expired || hasFullWindow {
			groups.ResolveLag(ctx, s, true, lags)
			evidence.SetLag(g.Partitions, lags)
			if findings, final := g.Diagnose(); final || expired {
				summary := summarizeLag(lags)
				if len(g.Uncommitted) > 0 {
					summary += "; this omits " + diagnosis.List(g.Uncommitted) + ", without a commit"
				}
				return &Explanation{Subject: name, Summary: summary, Causes: findings}, nil
			}
		}

		if history == nil {
			s.Notef("sampling the group's commits for up to %s", watch)
		}
		history = append(history, g.Sample())
		if err := backoff.Sleep(ctx, min(sampleInterval, time.Until(deadline))); err != nil {
			return nil, err
		}
	}
}

func sampleGroup(
	ctx context.Context, s *cli.Session, name string,
) (diagnosis.Group, []adminclient.PartitionLag, error) {
	coordinatorCtx, cancel := context.WithTimeout(ctx, coordinatorTimeout)
	defer cancel()

	d, err := s.Admin.DescribeAnyGroup(coordinatorCtx, name)
	if err == nil {
		err = s.Admin.LoadCommittedAndLosses(coordinatorCtx, d)
	}
	if err != nil {
		return diagnosis.Group{}, nil, err
	}

	g := evidence.NewGroup(d)
	g.Share = d.Type == adminclient.ShareGroup
	for _, m := range d.Members {
		if m.Epoch != nil && *m.Epoch < *d.AssignmentEpoch {
			g.Waiting = append(g.Waiting, groups.MemberLabels(m)...)
		}
	}

	if g.Uncommitted, err = evidence.LoadUncommitted(ctx, s.Client, d); err != nil {
		return g, nil, err
	}

	g.Partitions = evidence.GroupPartitions(d)
	if err := evidence.LoadOffsets(ctx, s.Client, g.Partitions); err != nil {
		return g, nil, err
	}
	lags := evidence.Lags(d, g.Partitions)
	_ = s.Admin.ResolveLag(ctx, adminclient.LagOptions{}, lags) // explainLag retries and reports the error.
	evidence.SetLag(g.Partitions, lags)
	return g, lags, nil
}

// explainUnavailableGroup returns the outage that prevents sampling a group, or else cause as an error.
func explainUnavailableGroup(
	ctx context.Context, survey *clusterSurvey, name string, cause error,
) (*Explanation, error) {
	if !errors.Is(cause, adminclient.ErrGroupNotFound) && !errors.Is(cause, kerr.GroupAuthorizationFailed) {
		_ = survey.LoadPartitions(ctx, "__consumer_offsets") // node findings do not need the partitions
		if findings := survey.causesOfPartitions(survey.diagnose(), survey.nodeIDs()); len(findings) > 0 {
			summary := "cannot be described: " + cli.DescribeError(cause, "")
			return &Explanation{Subject: name, Summary: summary, Causes: findings}, nil
		}
	}
	return nil, cli.ItemError(name, cause)
}

func summarizeLag(lags []adminclient.PartitionLag) string {
	total, known := adminclient.TotalLag(lags)
	timeLag := adminclient.MaxTimeLag(lags, time.Now())

	lagging := 0
	drained, beyondEnd := true, false
	for _, p := range lags {
		beyondEnd = beyondEnd || p.Lag.IsBeyondEnd()
		if p.Lag.OffsetLag() > 0 {
			lagging++
			drained = drained && p.Lag.Next.Outcome == lag.NoRecord
		}
	}

	summary := fmt.Sprintf("has a lag of %s in %d of %s",
		diagnosis.Count(total, "offset"), lagging, diagnosis.Count(len(lags), "partition"))
	switch {
	case known < len(lags):
		return summary + ", excluding unavailable partitions"
	case total == 0 && beyondEnd:
		return "has a committed offset beyond the log end"
	case total == 0:
		return "has no lag in its " + diagnosis.Count(len(lags), "partition")
	case drained:
		return summary + ", but only transaction markers, aborted records or compacted offsets remain"
	case timeLag < 0:
		return summary
	}
	return fmt.Sprintf("%s (maximum time lag %s)", summary, timeLag.Round(time.Second))
}
