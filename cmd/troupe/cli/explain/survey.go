package explain

import (
	"context"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/client/evidence"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// withSurvey surveys the cluster, then calls explain with a session on the best-connected node.
func withSurvey(
	explain func(context.Context, *cli.Session, *evidence.Survey, string) (*Explanation, error),
) func(context.Context, *cli.Session, string) (*Explanation, error) {
	return func(ctx context.Context, s *cli.Session, arg string) (*Explanation, error) {
		survey, err := evidence.SurveyCluster(ctx, s.Client)
		if err != nil {
			return nil, err
		}
		defer survey.Client.Close()

		s.Client = survey.Client
		s.Admin = adminclient.New(survey.Client)
		return explain(ctx, s, survey, arg)
	}
}

// Leaders and ISRs change briefly under load, so these findings must persist for several checks.
const (
	maxChecks       = 5
	recheckInterval = 250 * time.Millisecond
)

// diagnosePartitions loads the matching partitions of the topics into survey, and diagnoses the cluster.
func diagnosePartitions(
	ctx context.Context, survey *evidence.Survey, topics []string, match func(diagnosis.Partition) bool,
) ([]Cause, error) {
	for checks := 1; ; checks++ {
		if err := survey.LoadPartitions(ctx, topics...); err != nil {
			return nil, err
		}
		survey.Partitions = slices.DeleteFunc(survey.Partitions, func(p diagnosis.Partition) bool { return !match(p) })

		findings := survey.Diagnose()
		if checks == maxChecks || !diagnosis.Has(findings, diagnosis.NoLeader, diagnosis.ReplicaLagging) {
			return findings, nil
		}
		if err := sleep(ctx, recheckInterval); err != nil {
			return nil, err
		}
	}
}

// relevantTo removes the findings that concern only other nodes.
func relevantTo(findings []Cause, nodes ...int32) []Cause {
	return slices.DeleteFunc(findings, func(f Cause) bool {
		return f.Nodes != nil && !slices.ContainsFunc(f.Nodes, func(id int32) bool { return slices.Contains(nodes, id) })
	})
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
