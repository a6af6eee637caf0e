package explain

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
)

func stuckCommand(t *cli.Tool) *cobra.Command {
	return &cobra.Command{
		Use:     "stuck TOPIC/PARTITION",
		Short:   "Diagnose a partition that cannot be produced to or consumed",
		Args:    cobra.ExactArgs(1),
		Example: "  troupe explain stuck orders/3",
		RunE: runExplainer(t, func(ctx context.Context, s *cli.Session, arg string) (*Explanation, error) {
			return explainStuck(ctx, s, arg)
		}),
	}
}

// explainStuck checks a partition for a missing leader, out-of-sync replicas and open transactions.
func explainStuck(ctx context.Context, s *cli.Session, arg string) (*Explanation, error) {
	i := strings.LastIndexByte(arg, '/')
	partition, err := strconv.ParseInt(arg[i+1:], 10, 32)
	if i <= 0 || err != nil {
		return nil, cli.Usagef("expected TOPIC/PARTITION, such as orders/3")
	}
	cluster, err := s.Admin.Metadata(ctx, arg[:i])
	if err != nil {
		return nil, err
	}
	topic := cluster.Topics[arg[:i]]
	if topic.Err != nil {
		return nil, cli.JoinFailures([]cli.Result{cli.NewResult(topic.Topic, "", topic.Err, "")})
	}
	p, ok := topic.Partitions[int32(partition)]
	if !ok {
		return nil, cli.Failf("%s has no partition %d (partition count: %d)",
			cli.Sanitize(topic.Topic), partition, len(topic.Partitions))
	}
	e := &Explanation{Subject: cli.PartitionName(p.Topic, p.Partition), Causes: []Cause{}}
	up := cluster.Brokers.NodeIDs()
	if p.Leader < 0 {
		e.Summary = "has no leader and is unavailable for reads and writes"
		explainLeaderless(e, p, up)
		return e, nil
	}
	if err := checkISR(ctx, s, e, p, up); err != nil {
		return nil, err
	}
	if err := addOpenTransactions(ctx, s, e, p.Topic, p.Partition); err != nil {
		s.Notef("skipping the transaction check: %s", cli.DescribeError(err, ""))
	}
	b, err := records.ListBounds(ctx, s, false, p.Topic)
	if err != nil {
		return nil, err
	}
	e.Summary = fmt.Sprintf("is led by node %d, with ISR %s and replicas %s",
		p.Leader, cli.FormatCell(p.ISR), cli.FormatCell(p.Replicas))
	if start, end := cli.LookupOffset(b.Starts, p.Topic, p.Partition),
		cli.LookupOffset(b.Ends, p.Topic, p.Partition); start != nil && end != nil {
		e.Summary += fmt.Sprintf("; its log has offsets %d to %d", *start, *end)
	}
	if len(e.Causes) == 0 {
		e.Summary += ". No broker-side problem found; check the clients (`troupe explain lag GROUP`)"
	}
	return e, nil
}

// offlineReplicas returns the IDs of the nodes whose replica of p is down or offline.
func offlineReplicas(p kadm.PartitionDetail, up []int32) (ids []int32) {
	for _, r := range p.Replicas {
		if !slices.Contains(up, r) || slices.Contains(p.OfflineReplicas, r) {
			ids = append(ids, r)
		}
	}
	return ids
}

func explainLeaderless(e *Explanation, p kadm.PartitionDetail, up []int32) {
	offline := offlineReplicas(p, up)
	if 2*len(offline) < len(p.Replicas) {
		e.AddCause("a leader is being elected", []string{
			fmt.Sprintf("replicas are on nodes %s, and a majority is up", cli.FormatCell(p.Replicas)),
		}, []string{"check again in a few seconds", "troupe cluster status"})
		return
	}
	e.AddCause(fmt.Sprintf("too many of its replicas are down: %s of %s",
		cli.FormatCell(offline), cli.FormatCell(p.Replicas)),
		[]string{"nodes that are up: " + cli.FormatCell(up)},
		[]string{
			"start nodes " + cli.FormatCell(offline), "troupe cluster recover --lost " + cli.FormatCell(offline) +
				"   # only if their disks are permanently lost; may lose acknowledged records",
		})
}

// checkISR adds a cause if replicas are out of sync, stating whether acks=all writes are rejected.
func checkISR(ctx context.Context, s *cli.Session, e *Explanation, p kadm.PartitionDetail, up []int32) error {
	if len(p.ISR) == len(p.Replicas) {
		return nil
	}
	configs, err := s.Admin.DescribeTopicConfigs(ctx, p.Topic)
	if err != nil {
		return err
	}
	minISR := 1
	for _, c := range configs[0].Configs {
		if c.Key == "min.insync.replicas" && c.Value != nil {
			minISR, _ = strconv.Atoi(*c.Value)
		}
	}
	evidence := []string{
		fmt.Sprintf("in sync: %s of %s, min.insync.replicas is %d",
			cli.FormatCell(p.ISR), cli.FormatCell(p.Replicas), minISR),
	}
	remedies := []string{"troupe cluster status   # which nodes lag, and why"}
	if offline := offlineReplicas(p, up); len(offline) > 0 {
		evidence, remedies = append(evidence, "nodes that are down: "+cli.FormatCell(offline)), []string{
			"start nodes " + cli.FormatCell(offline), fmt.Sprintf("troupe explain node %d", offline[0]),
		}
	}
	if len(p.ISR) < min(minISR, len(p.Replicas)) {
		e.AddCause("writes with acks=all are rejected: too few replicas are in sync", evidence, remedies)
	} else {
		e.AddCause("a replica is out of sync: writes succeed, but another failure may block them", evidence, remedies)
	}
	return nil
}
