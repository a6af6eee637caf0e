package explain

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/groups"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/txn"
)

func lag(t *cli.Tool) *cobra.Command {
	var watch time.Duration
	c := &cobra.Command{
		Use: "lag GROUP", Short: "Why a consumer group is behind", Args: cobra.ExactArgs(1), ValidArgsFunction: groups.Complete(t),
		RunE: explained(t, func(ctx context.Context, s *cli.Session, name string) (*Explanation, error) {
			return explainLag(ctx, s, name, watch)
		}),
	}
	c.Flags().DurationVar(&watch, "watch", 3*time.Second, "how long to watch whether it goes on")
	return c
}

// lagging is a group that is behind, seen twice.
type lagging struct {
	*Explanation
	group  *groups.GroupDescription
	behind []groups.LagRow
	topics []string
}

func explainLag(ctx context.Context, s *cli.Session, name string, watch time.Duration) (*Explanation, error) {
	g, err := groups.DescribeGroup(ctx, s, name)
	if err != nil {
		return nil, cli.JoinFailures([]cli.Result{cli.NewResult(name, "", err, "")})
	}
	if err := groups.AddLag(ctx, s, g, true); err != nil {
		return nil, err
	}
	l := &lagging{Explanation: &Explanation{About: name, Findings: []Cause{}}, group: g}
	longest := 0.0
	seen := map[string]bool{}
	for _, r := range g.Partitions {
		if r.End != nil && (r.Lag == nil || *r.Lag == 0) {
			continue
		}
		l.behind = append(l.behind, r)
		if r.Behind != nil {
			longest = max(longest, *r.Behind)
		}
		if !seen[r.Topic] {
			seen[r.Topic], l.topics = true, append(l.topics, r.Topic)
		}
	}
	if len(l.behind) == 0 {
		l.Is = fmt.Sprintf("is not behind: it has read all %d partitions to their ends", len(g.Partitions))
		return l.Explanation, nil
	}
	l.Is = fmt.Sprintf("is %d offsets behind in %d of %d partitions, for %s", g.Lag, len(l.behind), len(g.Partitions), time.Duration(longest*float64(time.Second)).Round(time.Second))
	l.leaderless()
	l.deleted()
	if err := heldBack(ctx, s, l); err != nil {
		return nil, err
	}
	if !l.unread() && len(l.Findings) == 0 {
		return l.Explanation, watchLag(ctx, s, l, watch)
	}
	return l.Explanation, nil
}

// leaderless: a partition without a leader cannot be read.
func (l *lagging) leaderless() {
	for _, r := range l.behind {
		if r.End == nil {
			l.Add(fmt.Sprintf("%s has no leader: nobody can read it", cli.Sanitize(cli.PartitionName(r.Topic, r.Partition))), nil,
				[]string{fmt.Sprintf("troupe explain stuck %s/%d", cli.Sanitize(r.Topic), r.Partition)})
		}
	}
}

// deleted: what the group wanted to read next is not there any more.
func (l *lagging) deleted() {
	for _, r := range l.behind {
		if r.Committed != nil && r.Start != nil && *r.Committed < *r.Start {
			l.Add(fmt.Sprintf("records of %s were deleted before the group had read them", cli.Sanitize(cli.PartitionName(r.Topic, r.Partition))),
				[]string{fmt.Sprintf("it has committed %d, the log begins at %d", *r.Committed, *r.Start)},
				[]string{fmt.Sprintf("troupe topic alter %s --set retention.ms=MORE", cli.Sanitize(r.Topic)), "a consumer goes on where its auto.offset.reset says"})
		}
	}
}

// heldBack: who reads what is committed gets no further than the first open transaction.
func heldBack(ctx context.Context, s *cli.Session, l *lagging) error {
	if len(l.topics) == 0 {
		return nil
	}
	stable, err := s.Admin.ListCommittedOffsets(ctx, l.topics...)
	if err != nil {
		return nil // a leader is missing, which is told already
	}
	for _, r := range l.behind {
		at := cli.LookupOffset(stable, r.Topic, r.Partition)
		if at == nil || r.End == nil || *at >= *r.End || r.Committed == nil || *r.Committed < *at {
			continue
		}
		if err := openTransactions(ctx, s, l.Explanation, r.Topic, r.Partition); err != nil {
			return err
		}
	}
	return nil
}

// openTransactions adds the transactions that are open in a partition.
func openTransactions(ctx context.Context, s *cli.Session, e *Explanation, topic string, partition int32) error {
	all, err := txn.Producers(ctx, s, false, topic)
	if err != nil {
		return err
	}
	for _, p := range all {
		if p.Partition != partition {
			continue
		}
		mend := []string{"have its producer commit or abort; its timeout ends it else"}
		who := fmt.Sprintf("producer id %d", p.Producer)
		named, err := s.Admin.ListTransactions(ctx, []int64{p.Producer}, nil)
		if err == nil && len(named) == 0 {
			who += ", of whom no coordinator knows"
			mend = []string{fmt.Sprintf("troupe txn hanging %s --abort   # nobody else ends it", cli.Sanitize(topic))}
		}
		if err == nil {
			for _, x := range named.Sorted() {
				who += ", transactional id " + cli.Sanitize(x.TxnID)
				mend = append(mend, fmt.Sprintf("troupe txn abort %s", cli.Sanitize(x.TxnID)))
			}
		}
		e.Add(fmt.Sprintf("a transaction is open in %s: who reads what is committed gets no further", cli.Sanitize(cli.PartitionName(topic, partition))),
			[]string{fmt.Sprintf("%s, from offset %d on, last write %s ago", who, *p.Since, time.Since(p.Last).Round(time.Second))}, mend)
	}
	return nil
}

// unread: partitions that no member reads.
func (l *lagging) unread() bool {
	g := l.group
	if g.MemberCount == 0 {
		l.Add("no consumer of this group is running", []string{"the group is " + g.State + " and has no members"},
			[]string{"start its consumers", "troupe group delete " + cli.Sanitize(g.Group) + "   # if nobody needs it any more"})
		return true
	}
	if g.State != "Stable" {
		evidence := []string{fmt.Sprintf("its state is %s, members: %s", g.State, few(groups.WhoIsIn(g)))}
		if len(g.Late) > 0 {
			evidence = append(evidence, "others wait for those that have yet to give up partitions, or to ask for their new ones: "+few(g.Late))
		}
		l.Add("the group is rebalancing: meanwhile its members read little or nothing", evidence,
			[]string{"look again in a minute: `troupe group describe " + cli.Sanitize(g.Group) + "`",
				"if it goes on: a member needs longer than max.poll.interval.ms for what it polls, or restarts again and again"})
		return true
	}
	var nobodys []string
	for _, r := range l.behind {
		if r.Member == "" {
			nobodys = append(nobodys, cli.Sanitize(cli.PartitionName(r.Topic, r.Partition)))
		}
	}
	if len(nobodys) == 0 {
		return false
	}
	l.Add("no member reads "+few(nobodys), []string{"the group has committed offsets for them, and its members are given others: " + few(groups.WhoIsIn(g))},
		[]string{"have the consumers subscribe to the topic again, if it is still wanted"})
	return len(nobodys) == len(l.behind)
}

// watchLag looks a second time: what moves tells who is slow.
func watchLag(ctx context.Context, s *cli.Session, l *lagging, watch time.Duration) error {
	select {
	case <-time.After(watch):
	case <-ctx.Done():
		return ctx.Err()
	}
	committed, err := s.Admin.FetchOffsets(ctx, l.group.Group)
	if err != nil {
		return err
	}
	ends, err := s.Admin.ListEndOffsets(ctx, l.topics...)
	if err != nil {
		return err
	}
	read, written := l.moved(committed, ends)
	seconds := watch.Seconds()
	evidence := []string{fmt.Sprintf("in %s the group committed %.0f offsets a second, and %.0f were written", watch, float64(read)/seconds, float64(written)/seconds)}
	members := l.group.MemberCount
	switch {
	case read == 0:
		l.Add("its members commit nothing: they hang, fail at a record and try again, or commit rarely", append(evidence, "members: "+few(groups.WhoIsIn(l.group))),
			[]string{"look at the logs of those members", fmt.Sprintf("troupe consume %s --partition %d --offset %d --num 1 --format json   # the record that comes next",
				cli.Sanitize(l.behind[0].Topic), l.behind[0].Partition, next(l.behind[0]))})
	case read > written:
		l.Add("it is catching up", append(evidence, fmt.Sprintf("at this rate it is there in %s", (time.Duration(float64(l.group.Lag)/float64(read-written)*seconds)*time.Second).Round(time.Second))), nil)
	case members < len(l.group.Partitions):
		l.Add("its members are slower than what is written", append(evidence, fmt.Sprintf("%d members read %d partitions", members, len(l.group.Partitions))),
			[]string{"start more consumers: up to one for each partition"})
	default:
		l.Add("its members are slower than what is written, and each partition has one already", evidence,
			[]string{fmt.Sprintf("troupe topic add-partitions %s --to N   # and start more consumers; keys change their partitions", cli.Sanitize(l.topics[0])), "or make the consumers faster"})
	}
	return nil
}

func next(r groups.LagRow) int64 {
	switch {
	case r.Committed != nil:
		return *r.Committed
	case r.Start != nil:
		return *r.Start
	}
	return 0
}

// moved is how many offsets were committed, and how many written, since the group was seen first.
func (l *lagging) moved(committed kadm.OffsetResponses, ends kadm.ListedOffsets) (read, written int64) {
	for _, r := range l.group.Partitions {
		if c, ok := committed.Lookup(r.Topic, r.Partition); ok && c.Err == nil {
			read += max(c.At-next(r), 0)
		}
		if end := cli.LookupOffset(ends, r.Topic, r.Partition); end != nil && r.End != nil {
			written += *end - *r.End
		}
	}
	return read, written
}
