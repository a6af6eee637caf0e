package explain

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/client/evidence"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func stuckCommand(t *cli.Tool, status StatusSource) *cobra.Command {
	return &cobra.Command{
		Use:     "stuck TOPIC-PARTITION",
		Short:   "Diagnose a partition that cannot be produced to or consumed",
		Args:    cobra.ExactArgs(1),
		Example: "  troupe explain stuck orders-3\n  troupe explain stuck orders/3",
		RunE:    runWithSurvey(t, status, explainStuck),
	}
}

// parsePartition parses "orders-3" or "orders/3".
func parsePartition(arg string) (diagnosis.TopicPartition, error) {
	i := strings.LastIndexByte(arg, '/')
	if i < 0 {
		i = strings.LastIndexByte(arg, '-')
	}
	partition, err := strconv.ParseUint(arg[i+1:], 10, 31)
	if i <= 0 || err != nil {
		return diagnosis.TopicPartition{}, cli.Usagef("expected TOPIC-PARTITION, such as orders-3")
	}
	return diagnosis.TopicPartition{Topic: arg[:i], Partition: int32(partition)}, nil
}

// explainStuck checks a partition's nodes, replication and open transactions.
func explainStuck(ctx context.Context, s *cli.Session, survey *clusterSurvey, arg string) (*Explanation, error) {
	name, err := parsePartition(arg)
	if err != nil {
		return nil, err
	}

	var count int32
	findings, err := diagnosePartitions(ctx, survey, []string{name.Topic}, func(p diagnosis.Partition) bool {
		count = max(count, p.Partition+1)
		return p.TopicPartition == name
	})
	if err != nil {
		return nil, cli.ItemError(name.Topic, err)
	}
	if len(survey.Partitions) == 0 {
		return nil, cli.Failf("%s has no partition %d (partition count: %d)",
			cli.Sanitize(name.Topic), name.Partition, count)
	}

	p := survey.Partitions[0]
	e := &Explanation{Subject: name.String(), Causes: survey.causesOfPartitions(findings, p.Voters)}
	if p.Leader < 0 {
		e.Summary = "has no leader and is unavailable for reads and writes"
		return e, nil
	}

	e.Summary = fmt.Sprintf("is led by node %d, with %d of %s in sync",
		p.Leader, p.InSync, diagnosis.Count(len(p.Voters), "replica"))
	offsets := []diagnosis.PartitionOffsets{{TopicPartition: name}}
	if err := evidence.LoadOffsets(ctx, s.Client, offsets); err != nil || offsets[0].End < 0 {
		e.Summary += ". Insufficient evidence about transactions: the leader did not return the log offsets"
		return e, nil
	}

	e.Summary += fmt.Sprintf("; its log has offsets %d to %d", offsets[0].Start, offsets[0].End)
	if offsets[0].HasOpenTransaction() {
		e.Causes = append(e.Causes, diagnosis.DiagnoseTransaction(offsets[0]))
	}
	if len(e.Causes) == 0 {
		e.Summary += ". No replication or transaction problem found; check the disks (`troupe cluster status`) " +
			"and the clients (`troupe explain lag GROUP`)"
	}
	return e, nil
}
