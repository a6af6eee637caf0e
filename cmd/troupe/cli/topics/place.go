package topics

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// placing is what the flags of a move say.
type placing struct {
	to, partitions []int32
	replicas       int
	cancel, dry    bool
}

func topicMove(t *cli.Tool) *cobra.Command {
	o := &placing{}
	c := &cobra.Command{
		Use: "move TOPIC…", Short: "Have other brokers keep the replicas of topics, or more or fewer of them", Args: cobra.MinimumNArgs(1), ValidArgsFunction: t.CompleteTopics,
		Long: "Has other brokers keep the replicas of topics. The brokers copy the records first, and the old replicas stay until then: `troupe topic moves`\nshows how it goes, and --cancel leaves the replicas where they were.",
		Example: `  troupe topic move orders --replicas 3           # on three brokers each, chosen by how much they hold
  troupe topic move orders --partition 0 --to 2,3,1   # there, and broker 2 is to lead
  troupe topic move orders --cancel`,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error { return o.run(ctx, s, args) }),
	}
	c.Flags().Int32SliceVar(&o.to, "to", nil, "ids of brokers, the one that is to lead first")
	c.Flags().IntVarP(&o.replicas, "replicas", "r", 0, "on how many brokers; those that have a replica keep it as far as possible")
	c.Flags().Int32SliceVarP(&o.partitions, "partition", "p", nil, "only these partitions")
	c.Flags().BoolVar(&o.cancel, "cancel", false, "stop moves that are under way")
	c.Flags().BoolVar(&o.dry, "dry-run", false, "only print the plan")
	return c
}

// moveRow is a partition with the brokers that had it, and those that are to have it.
type moveRow struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
	Error     string  `json:"error,omitempty" table:"-"`
}

func (o *placing) run(ctx context.Context, s *cli.Session, names []string) error {
	if ways := []bool{o.to != nil, o.replicas > 0, o.cancel}; len(slices.DeleteFunc(ways, func(on bool) bool { return !on })) != 1 {
		return cli.Usagef("say where to: --to ID,ID…, --replicas N, or --cancel")
	}
	rows, err := o.plan(ctx, s, names)
	if err != nil {
		return err
	}
	if o.dry {
		if err := there(ctx, s, rows); err != nil {
			return err
		}
		return s.PrintRows(rows)
	}
	var request kadm.AlterPartitionAssignmentsReq
	for _, r := range rows {
		request.Assign(r.Topic, r.Partition, r.To)
	}
	answers, err := s.Admin.AlterPartitionAssignments(ctx, request)
	if err != nil {
		return err
	}
	var failed []cli.Result
	for i := range rows {
		r := &rows[i]
		a := answers[r.Topic][r.Partition]
		if a.Err != nil && !(o.cancel && errors.Is(a.Err, kerr.NoReassignmentInProgress)) {
			r.Error = cli.DescribeError(a.Err, a.ErrMessage)
			failed = append(failed, cli.Result{Name: cli.PartitionName(r.Topic, r.Partition), Error: r.Error})
		} else if a.ErrMessage != "" {
			s.Notef("%s: %s", cli.Sanitize(cli.PartitionName(r.Topic, r.Partition)), cli.Sanitize(a.ErrMessage))
		}
	}
	return errors.Join(s.PrintRows(rows), cli.JoinFailures(failed))
}

// plan says where the partitions that are meant are to go; nil is what cancels a move.
func (o *placing) plan(ctx context.Context, s *cli.Session, names []string) (rows []moveRow, err error) {
	details, err := s.DescribeTopics(ctx, names...)
	if err != nil {
		return nil, err
	}
	all, err := s.Admin.BrokerMetadata(ctx)
	if err != nil {
		return nil, err
	}
	b := newBrokers(all.Brokers, details)
	for _, d := range details.Sorted() {
		if d.Err != nil {
			return nil, cli.JoinFailures([]cli.Result{cli.NewResult(d.Topic, "", d.Err, "")})
		}
		for _, n := range o.partitions {
			if _, ok := d.Partitions[n]; !ok {
				return nil, cli.Usagef("%s has no partition %d: it has %d", cli.Sanitize(d.Topic), n, len(d.Partitions))
			}
		}
		for _, p := range d.Partitions.Sorted() {
			if o.partitions != nil && !slices.Contains(o.partitions, p.Partition) {
				continue
			}
			row := moveRow{Topic: d.Topic, Partition: p.Partition, From: notNil(p.Replicas), To: o.to}
			if o.replicas > 0 {
				row.To = b.spread(p, o.replicas)
			}
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// there fails if a plan names brokers that the cluster does not have, as it would itself when it
// carries the plan out.
func there(ctx context.Context, s *cli.Session, rows []moveRow) error {
	q := kmsg.NewPtrDescribeClusterRequest()
	q.IncludeFencedBrokers = true // replicas can go to one that is down
	resp, err := q.RequestWith(ctx, s.Client)
	if err != nil {
		return err
	}
	for _, r := range rows {
		for _, id := range r.To {
			if id < 0 {
				return cli.Failf("%s cannot have %d replicas: there are %d brokers", cli.Sanitize(cli.PartitionName(r.Topic, r.Partition)), len(r.To), len(resp.Brokers))
			}
			if !slices.ContainsFunc(resp.Brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == id }) {
				return cli.Failf("there is no broker %d (`troupe broker list` shows those that there are)", id)
			}
		}
	}
	return nil
}

// brokers are those that replicas can go to, and how many replicas each has.
type brokers struct {
	all  kadm.BrokerDetails
	load map[int32]int
}

func newBrokers(all kadm.BrokerDetails, topics kadm.TopicDetails) *brokers {
	b := &brokers{all, map[int32]int{}}
	for _, d := range topics {
		for _, p := range d.Partitions {
			for _, id := range p.Replicas {
				b.load[id]++
			}
		}
	}
	return b
}

// spread chooses n brokers for a partition. Of its replicas those stay that are in sync, the leader
// before all; what is added goes to racks that have none yet, and there to who has the fewest.
func (b *brokers) spread(p kadm.PartitionDetail, n int) []int32 {
	to := notNil(p.Replicas)
	for len(to) > n {
		out := slices.MinFunc(to, func(x, y int32) int { return cmp.Compare(worth(p, x), worth(p, y)) })
		to = slices.DeleteFunc(to, func(id int32) bool { return id == out })
		b.load[out]--
	}
	for len(to) < n {
		var free []kadm.BrokerDetail
		racks := map[string]int{}
		for _, d := range b.all {
			if slices.Contains(to, d.NodeID) {
				racks[rack(d)]++
			} else {
				free = append(free, d)
			}
		}
		if len(free) == 0 {
			return append(to, -1) // the cluster refuses it, and says why
		}
		best := slices.MinFunc(free, func(x, y kadm.BrokerDetail) int {
			return cmp.Or(cmp.Compare(racks[rack(x)], racks[rack(y)]), cmp.Compare(b.load[x.NodeID], b.load[y.NodeID]), cmp.Compare(x.NodeID, y.NodeID))
		})
		to = append(to, best.NodeID)
		b.load[best.NodeID]++
	}
	return to
}

func rack(d kadm.BrokerDetail) string {
	if d.Rack == nil {
		return ""
	}
	return *d.Rack
}

// worth is how much a replica is to stay. Of equals the last in the list goes.
func worth(p kadm.PartitionDetail, id int32) int {
	w := -slices.Index(p.Replicas, id)
	if slices.Contains(p.ISR, id) {
		w += len(p.Replicas)
	}
	if id == p.Leader {
		w += 2 * len(p.Replicas)
	}
	return w
}

type movingRow struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas"`
	Adding    []int32 `json:"adding"`
	Removing  []int32 `json:"removing"`
}

func topicMoves(t *cli.Tool) *cobra.Command {
	return &cobra.Command{
		Use: "moves [TOPIC…]", Short: "Partitions whose replicas are moving", ValidArgsFunction: t.CompleteTopics,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			set, err := s.ResolvePartitions(ctx, nil, args...)
			if err != nil {
				return err
			}
			all, err := s.Admin.ListPartitionReassignments(ctx, set)
			if err != nil {
				return err
			}
			var rows []movingRow
			for _, r := range all.Sorted() {
				rows = append(rows, movingRow{r.Topic, r.Partition, notNil(r.Replicas), notNil(r.AddingReplicas), notNil(r.RemovingReplicas)})
			}
			return s.PrintRows(rows)
		}),
	}
}

func topicElect(t *cli.Tool) *cobra.Command {
	var partitions []int32
	c := &cobra.Command{
		Use: "elect TOPIC…", Short: "Have the first replica of each partition lead it again", Args: cobra.MinimumNArgs(1), ValidArgsFunction: t.CompleteTopics,
		Long:    "Has the first replica of each partition lead it, as the list of replicas says. Clusters do so by themselves after a while.",
		Example: "  troupe topic elect orders",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			set, err := s.ResolvePartitions(ctx, partitions, args...)
			if err != nil {
				return err
			}
			elected, err := s.Admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, set)
			if err != nil {
				return err
			}
			var all []cli.Result
			for topic, results := range elected {
				for n, r := range results {
					name, err, did := cli.PartitionName(topic, n), r.Err, "leads"
					if errors.Is(err, kerr.ElectionNotNeeded) {
						err, did = nil, "led already"
					}
					all = append(all, cli.NewResult(name, did, err, r.ErrMessage))
				}
			}
			return s.PrintResults(all)
		}),
	}
	c.Flags().Int32SliceVarP(&partitions, "partition", "p", nil, "only these partitions")
	return c
}
