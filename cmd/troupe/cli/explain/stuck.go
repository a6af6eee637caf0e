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

func stuck(t *cli.Tool) *cobra.Command {
	return &cobra.Command{
		Use: "stuck TOPIC/PARTITION", Short: "Why a partition takes no writes, or gives nothing to read", Args: cobra.ExactArgs(1),
		Example: "  troupe explain stuck orders/3",
		RunE: explained(t, func(ctx context.Context, s *cli.Session, what string) (*Explanation, error) {
			return explainStuck(ctx, s, what)
		}),
	}
}

// explainStuck looks for what keeps a partition from going on.
func explainStuck(ctx context.Context, s *cli.Session, what string) (*Explanation, error) {
	i := strings.LastIndexByte(what, '/')
	partition, err := strconv.ParseInt(what[i+1:], 10, 32)
	if i <= 0 || err != nil {
		return nil, cli.Usagef("say which partition: TOPIC/PARTITION, such as orders/3")
	}
	cluster, err := s.Admin.Metadata(ctx, what[:i])
	if err != nil {
		return nil, err
	}
	topic := cluster.Topics[what[:i]]
	if topic.Err != nil {
		return nil, cli.JoinFailures([]cli.Result{cli.NewResult(topic.Topic, "", topic.Err, "")})
	}
	p, ok := topic.Partitions[int32(partition)]
	if !ok {
		return nil, cli.Failf("%s has no partition %d: it has %d", cli.Sanitize(topic.Topic), partition, len(topic.Partitions))
	}
	e := &Explanation{About: cli.PartitionName(p.Topic, p.Partition), Findings: []Cause{}}
	up := cluster.Brokers.NodeIDs()
	if p.Leader < 0 {
		e.Is = "has no leader: nobody can write to it or read it"
		leaderless(e, p, up)
		return e, nil
	}
	if err := refused(ctx, s, e, p, up); err != nil {
		return nil, err
	}
	if err := openTransactions(ctx, s, e, p.Topic, p.Partition); err != nil {
		s.Notef("transactions are not looked at: %s", cli.DescribeError(err, ""))
	}
	b, err := records.ListBounds(ctx, s, false, p.Topic)
	if err != nil {
		return nil, err
	}
	e.Is = fmt.Sprintf("is led by node %d, in sync are %s of %s", p.Leader, cli.FormatCell(p.ISR), cli.FormatCell(p.Replicas))
	if start, end := cli.LookupOffset(b.Starts, p.Topic, p.Partition), cli.LookupOffset(b.Ends, p.Topic, p.Partition); start != nil && end != nil {
		e.Is += fmt.Sprintf("; its log has offsets %d to %d", *start, *end)
	}
	if len(e.Findings) == 0 {
		e.Is += ". Nothing holds it back: look at the clients (`troupe explain lag GROUP`)"
	}
	return e, nil
}

// down are the replicas' nodes that are not there.
func down(p kadm.PartitionDetail, up []int32) (ids []int32) {
	for _, r := range p.Replicas {
		if !slices.Contains(up, r) || slices.Contains(p.OfflineReplicas, r) {
			ids = append(ids, r)
		}
	}
	return ids
}

func leaderless(e *Explanation, p kadm.PartitionDetail, up []int32) {
	gone := down(p, up)
	if 2*len(gone) < len(p.Replicas) {
		e.Add("a leader is being elected", []string{fmt.Sprintf("replicas are on nodes %s, and most are up", cli.FormatCell(p.Replicas))}, []string{"look again in some seconds", "troupe cluster status"})
		return
	}
	e.Add(fmt.Sprintf("too many of its replicas are down: %s of %s", cli.FormatCell(gone), cli.FormatCell(p.Replicas)),
		[]string{"nodes that are up: " + cli.FormatCell(up)},
		[]string{"start nodes " + cli.FormatCell(gone), "troupe cluster recover --lost " + cli.FormatCell(gone) + "   # if their disks are gone for good: loses what only they had"})
}

// refused: writes with acks=all need enough replicas in sync.
func refused(ctx context.Context, s *cli.Session, e *Explanation, p kadm.PartitionDetail, up []int32) error {
	if len(p.ISR) == len(p.Replicas) {
		return nil
	}
	configs, err := s.Admin.DescribeTopicConfigs(ctx, p.Topic)
	if err != nil {
		return err
	}
	least := 1
	for _, c := range configs[0].Configs {
		if c.Key == "min.insync.replicas" && c.Value != nil {
			least, _ = strconv.Atoi(*c.Value)
		}
	}
	evidence := []string{fmt.Sprintf("in sync: %s of %s, min.insync.replicas is %d", cli.FormatCell(p.ISR), cli.FormatCell(p.Replicas), least)}
	mend := []string{"troupe cluster status   # which nodes lag, and why"}
	if gone := down(p, up); len(gone) > 0 {
		evidence, mend = append(evidence, "nodes that are down: "+cli.FormatCell(gone)), []string{"start nodes " + cli.FormatCell(gone), fmt.Sprintf("troupe explain node %d", gone[0])}
	}
	if len(p.ISR) < least {
		e.Add("writes with acks=all are refused: too few replicas are in sync", evidence, mend)
	} else {
		e.Add("a replica is behind: writes go on, but one more failure may stop them", evidence, mend)
	}
	return nil
}
