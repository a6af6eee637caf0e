package txn

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func txnHanging(t *cli.Tool) *cobra.Command {
	var a cli.Approval
	var abort bool
	c := &cobra.Command{
		Use: "hanging TOPIC…", Short: "Transactions that are open in topics, and that no coordinator knows of", Args: cobra.MinimumNArgs(1), ValidArgsFunction: t.CompleteTopics,
		Long: "Nobody ends such a transaction: who reads what is committed waits behind it for ever. It may be there after a recovery in which its\n" +
			"coordinator lost its log, or in clusters whose brokers did not verify transactions (Kafka before 3.6). --abort ends it.",
		Example: `  troupe txn hanging orders
  troupe txn hanging orders --abort --yes`,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			all, err := hanging(ctx, s, args...)
			if err != nil {
				return err
			}
			if !abort {
				return s.PrintRows(all)
			}
			if a.PlanOnly() {
				return errors.Join(s.PrintRows(all), a.FinishPlan())
			}
			return endHanging(ctx, s, all)
		}),
	}
	c.Flags().BoolVar(&abort, "abort", false, "abort them where they are open")
	a.AddFlags(c)
	return c
}

// hanging are the producers whose transaction is open in a partition, and not at any coordinator.
func hanging(ctx context.Context, s *cli.Session, topics ...string) (hang []producerRow, err error) {
	open, err := Producers(ctx, s, false, topics...)
	if err != nil || len(open) == 0 {
		return nil, err
	}
	ids := make([]int64, len(open))
	for i, p := range open {
		ids[i] = p.Producer
	}
	// a coordinator that does not answer may know it
	known, err := s.Admin.ListTransactions(ctx, ids, nil)
	if err != nil {
		return nil, err
	}
	var described kadm.DescribedTransactions
	if len(known) > 0 {
		if described, err = s.Admin.DescribeTransactions(ctx, known.TransactionalIDs()...); err != nil {
			return nil, err
		}
	}
	for _, p := range open {
		if !coordinated(described, p) {
			hang = append(hang, p)
		}
	}
	if len(hang) == 0 {
		return nil, nil
	}
	now, err := Producers(ctx, s, false, topics...)
	return stillOpen(hang, now), err
}

// stillOpen are the transactions that are open on a second look, too. Any other one ended between
// the first look and the coordinator's answer, which did not know it for that reason; its producer
// may have begun the next one, and that is not to be aborted.
func stillOpen(before, now []producerRow) []producerRow {
	return slices.DeleteFunc(before, func(p producerRow) bool {
		return !slices.ContainsFunc(now, func(q producerRow) bool {
			return q.Topic == p.Topic && q.Partition == p.Partition && q.Producer == p.Producer && q.Epoch == p.Epoch && *q.Since == *p.Since
		})
	})
}

// coordinated reports whether a coordinator has a producer's transaction, with the partition in it.
func coordinated(all kadm.DescribedTransactions, p producerRow) bool {
	for _, d := range all {
		if d.ProducerID == p.Producer && d.Topics.Lookup(p.Topic, p.Partition) {
			return true
		}
	}
	return false
}

// endHanging aborts transactions where they are open. The epoch of the coordinator is that of its
// last marker there, so that it is not refused.
func endHanging(ctx context.Context, s *cli.Session, all []producerRow) error {
	var done []cli.Result
	for _, p := range all {
		in := kadm.TopicsSet{}
		in.Add(p.Topic, p.Partition)
		answers, err := s.Admin.WriteTxnMarkers(ctx, kadm.TxnMarkers{ProducerID: p.Producer, ProducerEpoch: p.Epoch, CoordinatorEpoch: max(p.Coordinator, 0), Topics: in})
		answers.EachPartition(func(r kadm.TxnMarkersPartitionResponse) { err = errors.Join(err, r.Err) })
		done = append(done, cli.NewResult(cli.PartitionName(p.Topic, p.Partition), "aborted", err, ""))
	}
	return s.PrintResults(done)
}
