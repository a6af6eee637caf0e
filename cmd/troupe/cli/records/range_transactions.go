package records

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/backoff"
)

const (
	// briefTransactionWait suffices for the markers of a transaction that has just ended, and for the
	// usual commit intervals of stream processors.
	briefTransactionWait    = time.Second
	transactionPollInterval = 100 * time.Millisecond
)

// awaitTransactions extends a read_committed read to the end until it includes the transactions
// that were open at its start. It ignores later ones, because a busy topic always has some. It
// returns the names of the partitions that still have hidden records after the timeout, or "".
func (r *rangeReader) awaitTransactions(ctx context.Context, timeout time.Duration) string {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	for len(r.unstablePartitions()) > 0 {
		if backoff.Sleep(ctx, transactionPollInterval) != nil {
			return cli.Sanitize(strings.Join(r.unstablePartitions(), ", "))
		}

		stable, _ := r.Admin.ListCommittedOffsets(ctx, r.topics.Names()...) // The next attempt may succeed.
		stable.Each(func(o kadm.ListedOffset) {
			if stop, ok := r.stop.Lookup(o.Topic, o.Partition); ok && o.Err == nil && o.Offset > stop.At {
				r.stop.AddOffset(o.Topic, o.Partition, o.Offset, -1)
			}
		})
	}
	return ""
}

func (r *rangeReader) unstablePartitions() (names []string) {
	for _, stop := range r.stop.Sorted() {
		if end, ok := r.logEnds.Lookup(stop.Topic, stop.Partition); ok && end.Offset > stop.At {
			names = append(names, fmt.Sprintf("%s-%d", stop.Topic, stop.Partition))
		}
	}
	return names
}

// noteOpenTransactions waits briefly for open transactions, and warns if they still hide records.
// It reports whether they do.
func (r *rangeReader) noteOpenTransactions(ctx context.Context) bool {
	names := r.awaitTransactions(ctx, briefTransactionWait)
	if names != "" {
		r.Notef("warning: open transactions hide the latest records of %s (see `troupe txn list`)", names)
	}
	return names != ""
}

// requireNoHiddenRecords waits briefly for open transactions, and fails if they still hide records.
func (r *rangeReader) requireNoHiddenRecords(ctx context.Context) error {
	names := r.awaitTransactions(ctx, briefTransactionWait)
	if names == "" {
		return nil
	}
	return cli.Failf("open transactions hide the latest records of %s (see `troupe txn list`): wait for them to end, "+
		"omit those records with --read-committed, or print all records with --read-committed=false", names)
}
