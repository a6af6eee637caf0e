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

func nodeCommand(t *cli.Tool) *cobra.Command {
	return &cobra.Command{
		Use: "node ID", Short: "Check a node's health and its effect on partitions", Args: cobra.ExactArgs(1),
		RunE: runExplainer(t, func(ctx context.Context, s *cli.Session, arg string) (*Explanation, error) {
			return explainNode(ctx, s, arg)
		}),
	}
}

// nodePartitions summarizes the partitions that have a replica on one node.
type nodePartitions struct {
	leaders, replicas                   int
	leaderless, outOfSync, unreplicated []string // partition names
}

func partitionsOnNode(node int32, topics kadm.TopicDetails) (h nodePartitions) {
	for _, d := range topics.Sorted() {
		for _, p := range d.Partitions.Sorted() {
			if !slices.Contains(p.Replicas, node) {
				continue
			}
			name := cli.Sanitize(cli.PartitionName(p.Topic, p.Partition))
			h.replicas++
			switch {
			case p.Leader == node:
				h.leaders++
			case p.Leader < 0:
				h.leaderless = append(h.leaderless, name)
			}
			if p.Leader >= 0 && !slices.Contains(p.ISR, node) {
				h.outOfSync = append(h.outOfSync, name)
			}
			if len(p.Replicas) == 1 {
				h.unreplicated = append(h.unreplicated, name)
			}
		}
	}
	return h
}

func explainNode(ctx context.Context, s *cli.Session, arg string) (*Explanation, error) {
	number, err := strconv.ParseInt(arg, 10, 32)
	if err != nil {
		return nil, cli.Usagef("invalid node ID %q", arg)
	}
	id := int32(number)
	cluster, err := s.Admin.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	e := &Explanation{Subject: "node " + arg, Causes: []Cause{}}
	h := partitionsOnNode(id, cluster.Topics)
	if !slices.Contains(cluster.Brokers.NodeIDs(), id) {
		if h.replicas == 0 {
			return nil, cli.Failf("node %d not found and has no replicas; live nodes: %s",
				id, cli.FormatCell(cluster.Brokers.NodeIDs()))
		}
		e.Summary = fmt.Sprintf("is down. It has replicas of %d partitions", h.replicas)
		h.addOutageImpact(e, id)
		return e, nil
	}
	latency, err := pingBroker(ctx, s, id)
	if err != nil {
		e.Summary = fmt.Sprintf("is a cluster member but is unreachable from this machine. It leads %d partitions",
			h.leaders)
		e.AddCause("clients cannot reach the node's advertised address", []string{cli.DescribeError(err, "")},
			[]string{"check the node's advertised.listeners and the network path to it"})
		return e, nil
	}
	e.Summary = fmt.Sprintf("is up and responds in %s. It leads %d partitions and hosts %d replicas",
		latency.Round(100*time.Microsecond), h.leaders, h.replicas)
	if len(h.outOfSync) > 0 {
		e.AddCause("the node has out-of-sync replicas", []string{
			fmt.Sprintf("%d partitions: %s", len(h.outOfSync), abbreviateList(h.outOfSync)),
		}, []string{"troupe cluster status   # show replica lag and its cause"})
	}
	checkDisk(ctx, s, e, id)
	return e, nil
}

// addOutageImpact adds causes for the partitions affected by the node being down.
func (h *nodePartitions) addOutageImpact(e *Explanation, id int32) {
	start := []string{
		fmt.Sprintf("start node %d", id), fmt.Sprintf("troupe cluster replace %d   # if its disk is lost", id),
	}
	if len(h.leaderless) > 0 {
		e.AddCause("partitions are unavailable while the node is down",
			[]string{fmt.Sprintf("%d have no leader: %s", len(h.leaderless), abbreviateList(h.leaderless)),
				fmt.Sprintf("%d have their only replica on this node", len(h.unreplicated))}, start)
	}
	if n := h.replicas - len(h.leaderless); n > 0 {
		e.AddCause("partitions are under-replicated",
			[]string{fmt.Sprintf("%d remain available on other replicas", n)}, start)
	}
}

// pingBroker returns the round-trip time of an ApiVersions request.
func pingBroker(ctx context.Context, s *cli.Session, id int32) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, cli.ConnectTimeout)
	defer cancel()
	begin := time.Now()
	_, err := s.Client.Broker(int(id)).Request(ctx, kmsg.NewPtrApiVersionsRequest())
	return time.Since(begin), err
}

// diskWarningPercent is the usage at which a disk is reported as nearly full.
const diskWarningPercent = 85

func checkDisk(ctx context.Context, s *cli.Session, e *Explanation, id int32) {
	dirs, err := s.Admin.DescribeBrokerLogDirs(ctx, id, nil)
	if err != nil {
		s.Notef("skipping the disk check: %s", cli.DescribeError(err, ""))
		return
	}
	for _, d := range dirs.Sorted() {
		switch {
		case d.Err != nil:
			e.AddCause("its disk has failed", []string{cli.Sanitize(d.Dir) + ": " + cli.DescribeError(d.Err, "")},
				[]string{fmt.Sprintf("troupe cluster replace %d   # after replacing the disk", id)})
		case d.TotalBytes > 0 && 100*(d.TotalBytes-d.UsableBytes) >= diskWarningPercent*d.TotalBytes:
			e.AddCause("its disk is nearly full; the node will reject writes when space runs out", []string{
				fmt.Sprintf("%s: %d of %d MiB free", cli.Sanitize(d.Dir), d.UsableBytes>>20, d.TotalBytes>>20),
			},
				[]string{"troupe topic alter TOPIC --set retention.bytes=LESS", "or increase the disk size"})
		}
	}
}
