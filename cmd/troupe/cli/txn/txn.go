package txn

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// Command is the command of this noun.
func Command(t *cli.Tool) *cobra.Command {
	c := &cobra.Command{
		Use: "txn", Aliases: []string{"transaction", "transactions"}, Short: "Look at transactions, and end one that nobody ends",
		Long: "A transaction that stays open holds back all who read what is committed, in every partition that it has written to.",
		Example: `  troupe txn list --state Ongoing
  troupe txn describe billing-1
  troupe txn producers orders          # whose transactions are open in a topic
  troupe txn abort billing-1 --yes`,
	}
	c.AddCommand(txnList(t), txnDescribe(t), txnProducers(t), txnAbort(t), txnHanging(t))
	return c
}

type txnRow struct {
	ID          string   `json:"transactional_id"`
	State       string   `json:"state"`
	Producer    int64    `json:"producer_id"`
	Epoch       *int16   `json:"producer_epoch,omitempty"`
	Coordinator int32    `json:"coordinator"`
	Started     string   `json:"started,omitempty"`
	Timeout     string   `json:"timeout,omitempty"`
	Partitions  []string `json:"partitions,omitempty"`
}

type txnListRow struct {
	ID          string `json:"transactional_id"`
	State       string `json:"state"`
	Producer    int64  `json:"producer_id"`
	Coordinator int32  `json:"coordinator"`
}

func txnList(t *cli.Tool) *cobra.Command {
	var states []string
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "All transactional ids, and how their transactions are", Args: cobra.NoArgs,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			all, err := s.Admin.ListTransactions(ctx, nil, states)
			if err != nil && len(all) == 0 {
				return err
			}
			var rows []txnListRow
			for _, x := range all.Sorted() {
				rows = append(rows, txnListRow{x.TxnID, x.State, x.ProducerID, x.Coordinator})
			}
			return errors.Join(s.PrintRows(rows), cli.CommandError(err))
		}),
	}
	c.Flags().StringSliceVar(&states, "state", nil, "only those that are Ongoing, PrepareCommit, PrepareAbort, CompleteCommit, CompleteAbort or Empty")
	return c
}

func txnRowOf(d kadm.DescribedTransaction) txnRow {
	row := txnRow{ID: d.TxnID, State: d.State, Producer: d.ProducerID, Epoch: &d.ProducerEpoch, Coordinator: d.Coordinator,
		Timeout: (time.Duration(d.TimeoutMillis) * time.Millisecond).String()}
	if d.StartTimestamp > 0 {
		row.Started = time.UnixMilli(d.StartTimestamp).UTC().Format(time.RFC3339)
	}
	for _, tp := range d.Topics.Sorted() {
		for _, p := range tp.Partitions {
			row.Partitions = append(row.Partitions, cli.PartitionName(tp.Topic, p))
		}
	}
	return row
}

func txnDescribe(t *cli.Tool) *cobra.Command {
	return &cobra.Command{
		Use: "describe ID…", Aliases: []string{"get"}, Short: "Since when a transaction is open, until when, and where it has written", Args: cobra.MinimumNArgs(1),
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			all, err := s.Admin.DescribeTransactions(ctx, args...)
			if err != nil && len(all) == 0 {
				return err
			}
			var rows []txnRow
			var failed []cli.Result
			for _, d := range all.Sorted() {
				if d.Err != nil {
					failed = append(failed, cli.NewResult(d.TxnID, "", d.Err, ""))
				} else {
					rows = append(rows, txnRowOf(d))
				}
			}
			return errors.Join(s.PrintRows(rows), cli.JoinFailures(failed))
		}),
	}
}

// producerRow is one who has written to a partition with an id.
type producerRow struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Producer  int64  `json:"producer_id"`
	Epoch     int16  `json:"producer_epoch"`
	// Coordinator is the epoch of who last ended a transaction of it there, -1 if nobody has.
	Coordinator int32     `json:"coordinator_epoch"`
	Last        time.Time `json:"last_write"`
	Since       *int64    `json:"open_since_offset"` // of its transaction; nil: none is open
}

func txnProducers(t *cli.Tool) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use: "producers TOPIC…", Aliases: []string{"describe-producers"}, Short: "Who has a transaction open in topics", Args: cobra.MinimumNArgs(1), ValidArgsFunction: t.CompleteTopics,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			rows, err := Producers(ctx, s, all, args...)
			if err != nil {
				return err
			}
			return s.PrintRows(rows)
		}),
	}
	c.Flags().BoolVar(&all, "all", false, "also producers without an open transaction")
	return c
}

// Producers are those of topics; without all only those whose transaction is open.
func Producers(ctx context.Context, s *cli.Session, all bool, topics ...string) (rows []producerRow, err error) {
	set, err := s.ResolvePartitions(ctx, nil, topics...)
	if err != nil {
		return nil, err
	}
	found, err := s.Admin.DescribeProducers(ctx, set)
	if err != nil {
		return nil, err
	}
	for _, p := range found.SortedProducers() {
		row := producerRow{Topic: p.Topic, Partition: p.Partition, Producer: p.ProducerID, Epoch: p.ProducerEpoch, Last: time.UnixMilli(p.LastTimestamp).UTC(),
			Coordinator: p.CoordinatorEpoch}
		if p.CurrentTxnStartOffset >= 0 {
			row.Since = &p.CurrentTxnStartOffset
		}
		if all || row.Since != nil {
			rows = append(rows, row)
		}
	}
	return rows, nil
}

func txnAbort(t *cli.Tool) *cobra.Command {
	var a cli.Approval
	c := &cobra.Command{
		Use: "abort ID", Short: "Abort an open transaction, and shut its producer out", Args: cobra.ExactArgs(1),
		Long: "Takes a transactional id over, as the next producer with it would: its open transaction is aborted, and the producer that had it is\n" +
			"refused from now on.",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			open, err := openNow(ctx, s, args[0])
			if err != nil {
				return cli.JoinFailures([]cli.Result{cli.NewResult(args[0], "", err, "")})
			}
			if a.PlanOnly() {
				return errors.Join(s.PrintRows([]txnRow{txnRowOf(open)}), a.FinishPlan())
			}
			return s.PrintResults([]cli.Result{cli.NewResult(args[0], "aborted", takeOver(ctx, s, open), "")})
		}),
	}
	a.AddFlags(c)
	return c
}

// openNow describes a transaction that can still be aborted. One that is decided is ended as it was
// decided, and a producer without one is not to be shut out.
func openNow(ctx context.Context, s *cli.Session, id string) (d kadm.DescribedTransaction, err error) {
	all, err := s.Admin.DescribeTransactions(ctx, id)
	if err == nil {
		d = all[id]
		err = d.Err
	}
	if err == nil && d.State != "Ongoing" {
		err = fmt.Errorf("no transaction is open that could be aborted: the state is %s", d.State)
	}
	return d, err
}

// takeOver gives a transactional id to a producer that will never write. The cluster says that it
// is busy while it ends the transaction of the one before, which may have committed it meanwhile.
func takeOver(ctx context.Context, s *cli.Session, open kadm.DescribedTransaction) error {
	for {
		request := kmsg.NewPtrInitProducerIDRequest()
		request.TransactionalID, request.TransactionTimeoutMillis = &open.TxnID, open.TimeoutMillis
		answer, err := request.RequestWith(ctx, s.Client)
		if err == nil {
			err = kerr.ErrorForCode(answer.ErrorCode)
		}
		if !errors.Is(err, kerr.ConcurrentTransactions) {
			return err
		}
		if d, err := openNow(ctx, s, open.TxnID); err != nil && strings.HasSuffix(d.State, "Commit") {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("it is still being ended: %w", err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}
