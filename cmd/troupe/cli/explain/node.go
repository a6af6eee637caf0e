package explain

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func nodeCommand(t *cli.Tool, status StatusSource) *cobra.Command {
	return &cobra.Command{
		Use: "node ID", Short: "Check a node's health and its effect on partitions", Args: cobra.ExactArgs(1),
		RunE: runWithSurvey(t, status, explainNode),
	}
}

func explainNode(ctx context.Context, _ *cli.Session, survey *clusterSurvey, arg string) (*Explanation, error) {
	number, err := strconv.ParseInt(arg, 10, 32)
	if err != nil {
		return nil, cli.Usagef("invalid node ID %q", arg)
	}
	n, ok := survey.Node(int32(number))
	if !ok {
		return nil, cli.Failf("node %d not found; list the nodes with `troupe broker list`", n.ID)
	}

	findings, err := diagnosePartitions(ctx, survey, nil, func(p diagnosis.Partition) bool {
		return slices.Contains(p.Voters, n.ID) || slices.Contains(p.ReadReplicas, n.ID)
	})
	if err != nil {
		return nil, err
	}

	n, _ = survey.Node(n.ID) // The diagnosis has added the evidence from the status.
	e := &Explanation{Subject: "node " + arg, Causes: survey.causesOfNode(findings, n.ID)}
	switch {
	case n.Incompatible:
		e.Summary = "is running an incompatible build"
	case n.EmptyDisk:
		e.Summary = "is running without its data"
	case n.Connected && n.Responds:
		e.Summary = "is up"
	case n.Connected && survey.rejectsClients(n.ID):
		e.Summary = "is a cluster member but rejects clients"
	case n.Connected:
		e.Summary = "is a cluster member but is unreachable from this machine"
	case n.Responds:
		e.Summary = "is running but disconnected from the cluster"
	default:
		e.Summary = "is down"
	}

	leaders := 0
	for _, p := range survey.Partitions {
		if p.Leader == n.ID {
			leaders++
		}
	}
	e.Summary += fmt.Sprintf(". It has replicas of %s and leads %d",
		diagnosis.Count(len(survey.Partitions), "partition"), leaders)
	return e, nil
}
