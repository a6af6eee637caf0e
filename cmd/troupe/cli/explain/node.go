package explain

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func node(t *cli.Tool) *cobra.Command {
	return &cobra.Command{
		Use: "node ID", Short: "How a node is, and what it holds up", Args: cobra.ExactArgs(1),
		RunE: explained(t, func(ctx context.Context, s *cli.Session, what string) (*Explanation, error) {
			return explainNode(ctx, s, what)
		}),
	}
}

// held is what depends on one node.
type held struct {
	leads, replicas           int
	leaderless, behind, alone []string // partitions
}

func heldBy(node int32, topics kadm.TopicDetails) (h held) {
	for _, d := range topics.Sorted() {
		for _, p := range d.Partitions.Sorted() {
			if !slices.Contains(p.Replicas, node) {
				continue
			}
			name := cli.Sanitize(cli.PartitionName(p.Topic, p.Partition))
			h.replicas++
			switch {
			case p.Leader == node:
				h.leads++
			case p.Leader < 0:
				h.leaderless = append(h.leaderless, name)
			}
			if p.Leader >= 0 && !slices.Contains(p.ISR, node) {
				h.behind = append(h.behind, name)
			}
			if len(p.Replicas) == 1 {
				h.alone = append(h.alone, name)
			}
		}
	}
	return h
}

func explainNode(ctx context.Context, s *cli.Session, what string) (*Explanation, error) {
	number, err := strconv.ParseInt(what, 10, 32)
	if err != nil {
		return nil, cli.Usagef("%q is no node's id", what)
	}
	id := int32(number)
	cluster, err := s.Admin.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	e := &Explanation{About: "node " + what, Findings: []Cause{}}
	h := heldBy(id, cluster.Topics)
	if !slices.Contains(cluster.Brokers.NodeIDs(), id) {
		if h.replicas == 0 {
			return nil, cli.Failf("there is no node %d, and nothing has replicas there: nodes that are up are %s", id, cli.FormatCell(cluster.Brokers.NodeIDs()))
		}
		e.Is = fmt.Sprintf("is down. It has replicas of %d partitions", h.replicas)
		h.missed(e, id)
		return e, nil
	}
	took, err := greet(ctx, s, id)
	if err != nil {
		e.Is = fmt.Sprintf("is a member of the cluster, but does not answer here. It leads %d partitions", h.leads)
		e.Add("clients cannot reach it at the address that it advertises", []string{cli.DescribeError(err, "")},
			[]string{"check advertised.listeners of the node, and what lies between it and here"})
		return e, nil
	}
	e.Is = fmt.Sprintf("is up and answers in %s. It leads %d partitions and has replicas of %d", took.Round(100*time.Microsecond), h.leads, h.replicas)
	if len(h.behind) > 0 {
		e.Add("its replicas are behind", []string{fmt.Sprintf("%d partitions: %s", len(h.behind), few(h.behind))}, []string{"troupe cluster status   # how far, and why"})
	}
	disk(ctx, s, e, id)
	return e, nil
}

// missed is what the absence of a node does.
func (h *held) missed(e *Explanation, id int32) {
	start := []string{fmt.Sprintf("start node %d", id), fmt.Sprintf("troupe cluster replace %d   # if its disk is lost", id)}
	if len(h.leaderless) > 0 {
		e.Add("partitions stand still without it", []string{fmt.Sprintf("%d have no leader: %s", len(h.leaderless), few(h.leaderless)),
			fmt.Sprintf("%d have their only replica there", len(h.alone))}, start)
	}
	if n := h.replicas - len(h.leaderless); n > 0 {
		e.Add("partitions have one replica less", []string{fmt.Sprintf("%d go on by their other replicas", n)}, start)
	}
}

// greet asks a node for its versions: who answers that, serves.
func greet(ctx context.Context, s *cli.Session, id int32) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, cli.ReachWithin)
	defer cancel()
	begin := time.Now()
	_, err := s.Client.Broker(int(id)).Request(ctx, kmsg.NewPtrApiVersionsRequest())
	return time.Since(begin), err
}

// fullPercent is from when on a disk is nearly full.
const fullPercent = 85

func disk(ctx context.Context, s *cli.Session, e *Explanation, id int32) {
	dirs, err := s.Admin.DescribeBrokerLogDirs(ctx, id, nil)
	if err != nil {
		s.Notef("its disk is not looked at: %s", cli.DescribeError(err, ""))
		return
	}
	for _, d := range dirs.Sorted() {
		switch {
		case d.Err != nil:
			e.Add("its disk has failed", []string{cli.Sanitize(d.Dir) + ": " + cli.DescribeError(d.Err, "")}, []string{fmt.Sprintf("troupe cluster replace %d   # once it has another one", id)})
		case d.TotalBytes > 0 && 100*(d.TotalBytes-d.UsableBytes) >= fullPercent*d.TotalBytes:
			e.Add("its disk is nearly full: at the end it takes no writes", []string{fmt.Sprintf("%s: %d MiB of %d are free", cli.Sanitize(d.Dir), d.UsableBytes>>20, d.TotalBytes>>20)},
				[]string{"troupe topic alter TOPIC --set retention.bytes=LESS", "or give it a larger disk"})
		}
	}
}
