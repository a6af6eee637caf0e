package explain

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func transaction(t *cli.Tool) *cobra.Command {
	return &cobra.Command{
		Use: "txn ID", Short: "Why a transaction does not end, and what it holds back", Args: cobra.ExactArgs(1),
		RunE: explained(t, func(ctx context.Context, s *cli.Session, id string) (*Explanation, error) {
			all, err := s.Admin.DescribeTransactions(ctx, id)
			if err == nil {
				err = all[id].Err
			}
			if err != nil {
				return nil, cli.JoinFailures([]cli.Result{cli.NewResult(id, "", err, "")})
			}
			return explainTransaction(ctx, s, all[id], time.Now())
		}),
	}
}

func explainTransaction(ctx context.Context, s *cli.Session, d kadm.DescribedTransaction, now time.Time) (*Explanation, error) {
	e := &Explanation{About: "the transaction of " + d.TxnID, Findings: []Cause{}}
	started := time.UnixMilli(d.StartTimestamp)
	switch d.State {
	case "Ongoing":
		e.Is = fmt.Sprintf("is open for %s, in %d partitions", now.Sub(started).Round(time.Second), partitionsOf(d))
		e.unended(d, started.Add(time.Duration(d.TimeoutMillis)*time.Millisecond).Sub(now))
		return e, heldByTransaction(ctx, s, e, d)
	case "PrepareCommit", "PrepareAbort":
		e.Is = fmt.Sprintf("is decided (%s); %d partitions have not been told yet", d.State, partitionsOf(d))
		return e, e.untold(ctx, s, d)
	}
	e.Is = fmt.Sprintf("is over (%s): it holds nothing back", d.State)
	return e, nil
}

func partitionsOf(d kadm.DescribedTransaction) (n int) {
	d.Topics.Each(func(string, int32) { n++ })
	return n
}

// unended: only its producer or its timeout ends an open transaction.
func (e *Explanation) unended(d kadm.DescribedTransaction, left time.Duration) {
	evidence := []string{fmt.Sprintf("producer id %d, epoch %d, transaction.timeout.ms=%d", d.ProducerID, d.ProducerEpoch, d.TimeoutMillis)}
	mend := []string{"have its producer commit or abort", "troupe txn abort " + cli.Sanitize(d.TxnID) + "   # shuts the producer out"}
	if left > 0 {
		e.Add("its producer has neither committed nor aborted it", append(evidence, fmt.Sprintf("it is aborted by itself in %s", left.Round(time.Second))), mend)
		return
	}
	e.Add("its time is up, and it is not aborted yet", append(evidence, fmt.Sprintf("that was %s ago; node %d coordinates it", (-left).Round(time.Second), d.Coordinator)),
		append(mend, fmt.Sprintf("troupe explain node %d", d.Coordinator)))
}

// untold: a decision is told to the leaders of all partitions; one without a leader keeps the
// transaction from ending.
func (e *Explanation) untold(ctx context.Context, s *cli.Session, d kadm.DescribedTransaction) error {
	topics, err := s.Admin.ListTopics(ctx, d.Topics.Topics()...)
	if err != nil {
		return err
	}
	for _, t := range d.Topics.Sorted() {
		for _, p := range t.Partitions {
			if found, ok := topics[t.Topic].Partitions[p]; ok && found.Leader < 0 {
				e.Add(cli.Sanitize(cli.PartitionName(t.Topic, p))+" has no leader: it cannot be told", nil, []string{fmt.Sprintf("troupe explain stuck %s/%d", cli.Sanitize(t.Topic), p)})
			}
		}
	}
	if len(e.Findings) == 0 {
		e.Add("its partitions are being told: that takes moments", []string{fmt.Sprintf("all have leaders; node %d coordinates it", d.Coordinator)}, []string{"look again in some seconds"})
	}
	return nil
}

// heldByTransaction: who reads what is committed gets no further than the first open transaction.
func heldByTransaction(ctx context.Context, s *cli.Session, e *Explanation, d kadm.DescribedTransaction) error {
	if len(d.Topics) == 0 {
		return nil
	}
	stable, err := s.Admin.ListCommittedOffsets(ctx, d.Topics.Topics()...)
	if err != nil {
		return err
	}
	ends, err := s.Admin.ListEndOffsets(ctx, d.Topics.Topics()...)
	if err != nil {
		return err
	}
	var held []string
	var records int64
	for _, t := range d.Topics.Sorted() {
		for _, p := range t.Partitions {
			from, to := cli.LookupOffset(stable, t.Topic, p), cli.LookupOffset(ends, t.Topic, p)
			if from != nil && to != nil && *from < *to {
				held, records = append(held, cli.Sanitize(cli.PartitionName(t.Topic, p))), records+*to-*from
			}
		}
	}
	if len(held) > 0 {
		e.Is += fmt.Sprintf("; who reads what is committed waits for %d offsets of %s", records, few(held))
	}
	return nil
}
