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

func lagCommand(t *cli.Tool) *cobra.Command {
	var watch time.Duration
	c := &cobra.Command{
		Use:               "lag GROUP",
		Short:             "Diagnose consumer group lag",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: groups.CompleteGroups(t),
		RunE: runExplainer(t, func(ctx context.Context, s *cli.Session, name string) (*Explanation, error) {
			return explainLag(ctx, s, name, watch)
		}),
	}
	c.Flags().DurationVar(&watch, "watch", 3*time.Second, "sampling duration for the produce and commit rates")
	return c
}

// lagDiagnosis holds the state for diagnosing one group's lag.
type lagDiagnosis struct {
	*Explanation
	group *groups.GroupDescription
	// lagged contains the partitions with non-zero lag or no leader.
	lagged []groups.LagRow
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
	l := &lagDiagnosis{Explanation: &Explanation{Subject: name, Causes: []Cause{}}, group: g}
	maxLagSeconds := 0.0
	seen := map[string]bool{}
	for _, r := range g.Partitions {
		if r.End != nil && (r.Lag == nil || *r.Lag == 0) {
			continue
		}
		l.lagged = append(l.lagged, r)
		if r.LagSeconds != nil {
			maxLagSeconds = max(maxLagSeconds, *r.LagSeconds)
		}
		if !seen[r.Topic] {
			seen[r.Topic], l.topics = true, append(l.topics, r.Topic)
		}
	}
	if len(l.lagged) == 0 {
		l.Summary = fmt.Sprintf("has no lag in any of its %d partitions", len(g.Partitions))
		return l.Explanation, nil
	}
	l.Summary = fmt.Sprintf("has a lag of %d offsets in %d of %d partitions (maximum time lag %s)", g.Lag,
		len(l.lagged), len(g.Partitions), time.Duration(maxLagSeconds*float64(time.Second)).Round(time.Second))
	l.checkLeaderless()
	l.checkDeletedRecords()
	if err := checkBlockingTransactions(ctx, s, l); err != nil {
		return nil, err
	}
	if !l.checkAssignments() && len(l.Causes) == 0 {
		return l.Explanation, checkConsumeRate(ctx, s, l, watch)
	}
	return l.Explanation, nil
}

// checkLeaderless adds a cause for each partition without a leader.
func (l *lagDiagnosis) checkLeaderless() {
	for _, r := range l.lagged {
		if r.End == nil {
			l.AddCause(fmt.Sprintf("%s has no leader and cannot be consumed",
				cli.Sanitize(cli.PartitionName(r.Topic, r.Partition))), nil,
				[]string{fmt.Sprintf("troupe explain stuck %s/%d", cli.Sanitize(r.Topic), r.Partition)})
		}
	}
}

// checkDeletedRecords adds a cause for each partition whose committed offset precedes the log start
// offset.
func (l *lagDiagnosis) checkDeletedRecords() {
	for _, r := range l.lagged {
		if r.Committed != nil && r.Start != nil && *r.Committed < *r.Start {
			l.AddCause(fmt.Sprintf("records in %s were deleted before the group consumed them",
				cli.Sanitize(cli.PartitionName(r.Topic, r.Partition))),
				[]string{fmt.Sprintf("committed offset %d, log start offset %d", *r.Committed, *r.Start)},
				[]string{
					fmt.Sprintf("troupe topic alter %s --set retention.ms=MORE", cli.Sanitize(r.Topic)),
					"consumers resume according to auto.offset.reset",
				})
		}
	}
}

// checkBlockingTransactions adds the open transactions that block the group at the last stable
// offset.
func checkBlockingTransactions(ctx context.Context, s *cli.Session, l *lagDiagnosis) error {
	if len(l.topics) == 0 {
		return nil
	}
	stable, err := s.Admin.ListCommittedOffsets(ctx, l.topics...)
	if err != nil {
		return nil // checkLeaderless has already reported the missing leader.
	}
	for _, r := range l.lagged {
		lastStable := cli.LookupOffset(stable, r.Topic, r.Partition)
		if lastStable == nil || r.End == nil || *lastStable >= *r.End || r.Committed == nil ||
			*r.Committed < *lastStable {
			continue
		}
		if err := addOpenTransactions(ctx, s, l.Explanation, r.Topic, r.Partition); err != nil {
			return err
		}
	}
	return nil
}

// addOpenTransactions adds a cause for each open transaction in a partition.
func addOpenTransactions(ctx context.Context, s *cli.Session, e *Explanation, topic string, partition int32) error {
	all, err := txn.ListProducers(ctx, s, false, topic)
	if err != nil {
		return err
	}
	for _, p := range all {
		if p.Partition != partition {
			continue
		}
		remedies := []string{"commit or abort the transaction in the producer, or wait for its timeout"}
		producer := fmt.Sprintf("producer id %d", p.Producer)
		txns, err := s.Admin.ListTransactions(ctx, []int64{p.Producer}, nil)
		if err == nil && len(txns) == 0 {
			producer += ", unknown to all transaction coordinators"
			remedies = []string{
				fmt.Sprintf("troupe txn hanging %s --abort   # this transaction will not time out",
					cli.Sanitize(topic)),
			}
		}
		if err == nil {
			for _, x := range txns.Sorted() {
				producer += ", transactional id " + cli.Sanitize(x.TxnID)
				remedies = append(remedies, fmt.Sprintf("troupe txn abort %s", cli.Sanitize(x.TxnID)))
			}
		}
		e.AddCause(fmt.Sprintf("an open transaction in %s is blocking read_committed consumers",
			cli.Sanitize(cli.PartitionName(topic, partition))),
			[]string{
				fmt.Sprintf("%s, first offset %d, last write %s ago",
					producer, *p.TxnStartOffset, time.Since(p.LastWrite).Round(time.Second)),
			}, remedies)
	}
	return nil
}

// checkAssignments adds a cause if the group is empty, is rebalancing or has unassigned partitions.
// It reports whether that explains all of the lag.
func (l *lagDiagnosis) checkAssignments() bool {
	g := l.group
	if g.MemberCount == 0 {
		l.AddCause("the group has no running consumers", []string{"the group is " + g.State + " and has no members"},
			[]string{
				"start its consumers",
				"troupe group delete " + cli.Sanitize(g.Group) + "   # if the group is no longer needed",
			})
		return true
	}
	if g.State != "Stable" {
		evidence := []string{
			fmt.Sprintf("its state is %s, members: %s", g.State, abbreviateList(groups.MemberLabels(g))),
		}
		if len(g.Reconciling) > 0 {
			evidence = append(evidence,
				"waiting for these members to revoke partitions or fetch their new assignment: "+
					abbreviateList(g.Reconciling))
		}
		l.AddCause("the group is rebalancing, which slows or pauses consumption", evidence,
			[]string{"check again in a minute: `troupe group describe " + cli.Sanitize(g.Group) + "`",
				"if it persists, check for members that exceed max.poll.interval.ms or restart repeatedly"})
		return true
	}
	var unassigned []string
	for _, r := range l.lagged {
		if r.Member == "" {
			unassigned = append(unassigned, cli.Sanitize(cli.PartitionName(r.Topic, r.Partition)))
		}
	}
	if len(unassigned) == 0 {
		return false
	}
	l.AddCause("no member is assigned to "+abbreviateList(unassigned), []string{
		"the group has committed offsets for these partitions, but its members have other assignments: " +
			abbreviateList(groups.MemberLabels(g)),
	},
		[]string{"subscribe the consumers to the topic again if it is still needed"})
	return len(unassigned) == len(l.lagged)
}

// checkConsumeRate samples the offsets again after watch and compares the commit rate with the
// produce rate.
func checkConsumeRate(ctx context.Context, s *cli.Session, l *lagDiagnosis, watch time.Duration) error {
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
	read, written := l.offsetDeltas(committed, ends)
	seconds := watch.Seconds()
	evidence := []string{
		fmt.Sprintf("over %s, the group committed %.0f offsets/s and producers wrote %.0f offsets/s",
			watch, float64(read)/seconds, float64(written)/seconds),
	}
	members := l.group.MemberCount
	switch {
	case read == 0:
		l.AddCause("the group is not committing offsets: consumers may be hung, retrying a failed record "+
			"or committing infrequently", append(evidence, "members: "+abbreviateList(groups.MemberLabels(l.group))),
			[]string{"check the consumer logs",
				fmt.Sprintf("troupe consume %s --partition %d --offset %d --num 1 --format json   # inspect the next record",
					cli.Sanitize(l.lagged[0].Topic), l.lagged[0].Partition, nextOffset(l.lagged[0]))})
	case read > written:
		l.AddCause("the group is catching up",
			append(evidence, fmt.Sprintf("estimated catch-up time: %s",
				(time.Duration(float64(l.group.Lag)/float64(read-written)*seconds)*time.Second).Round(time.Second))),
			nil)
	case members < len(l.group.Partitions):
		l.AddCause("consumers are slower than producers",
			append(evidence, fmt.Sprintf("%d members read %d partitions", members, len(l.group.Partitions))),
			[]string{"start more consumers: up to one for each partition"})
	default:
		l.AddCause("consumers are slower than producers, and each partition already has its own consumer", evidence,
			[]string{
				fmt.Sprintf("troupe topic add-partitions %s --to N   # and start more consumers; this changes the key-to-partition mapping",
					cli.Sanitize(l.topics[0])), "or increase the throughput of each consumer",
			})
	}
	return nil
}

func nextOffset(r groups.LagRow) int64 {
	switch {
	case r.Committed != nil:
		return *r.Committed
	case r.Start != nil:
		return *r.Start
	}
	return 0
}

// offsetDeltas returns the number of offsets committed and produced since the first sample.
func (l *lagDiagnosis) offsetDeltas(committed kadm.OffsetResponses, ends kadm.ListedOffsets) (read, written int64) {
	for _, r := range l.group.Partitions {
		if c, ok := committed.Lookup(r.Topic, r.Partition); ok && c.Err == nil {
			read += max(c.At-nextOffset(r), 0)
		}
		if end := cli.LookupOffset(ends, r.Topic, r.Partition); end != nil && r.End != nil {
			written += *end - *r.End
		}
	}
	return read, written
}
