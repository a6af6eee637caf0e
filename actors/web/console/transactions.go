package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// transactionsView is the template data for one page of transactional IDs.
type transactionsView struct {
	Find string
	Open int // open transactions, regardless of filter and page
	Rows []transactionRow
	pager
}

type transactionRow struct {
	ID, State     string
	Producer      int64
	Epoch         int16
	Coordinator   int32
	StartTime     time.Time // zero unless a transaction is open
	Timeout       time.Duration
	Partitions    []txnPartition
	Omitted       int // partitions beyond maxTxnPartitionsShown
	DescribeError string
}

// txnPartition is a partition in an open transaction.
type txnPartition struct {
	topicPartition
	Offsets int64 // offsets after the last stable offset, due to any transaction
}

// isTxnOpen reports whether a transaction in this state is incomplete.
func isTxnOpen(state string) bool {
	return state == "Ongoing" || strings.HasPrefix(state, "Prepare")
}

// maxTxnPartitionsShown is the maximum number of partitions listed per transaction.
const maxTxnPartitionsShown = 20

func (c *Console) transactionsPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}

	view := &transactionsView{Find: strings.TrimSpace(r.FormValue("find"))}
	page := &pageData{Title: "Transactions", Body: view, RefreshSeconds: 5}

	listed, err := client.ListTransactions(ctx, nil, nil)
	err = c.warnIncompleteList(page, "__transaction_state", err)
	if err != nil {
		return nil, err
	}

	var all []transactionRow
	for _, txn := range listed.Sorted() {
		if isTxnOpen(txn.State) {
			view.Open++
		}
		if strings.Contains(strings.ToLower(txn.TxnID), strings.ToLower(view.Find)) {
			all = append(all, transactionRow{
				ID: txn.TxnID, State: txn.State, Producer: txn.ProducerID, Coordinator: txn.Coordinator,
			})
		}
	}

	slices.SortStableFunc(all, func(a, b transactionRow) int {
		return cmp.Compare(boolToInt(isTxnOpen(b.State)), boolToInt(isTxnOpen(a.State)))
	})
	view.pager, view.Rows = paginate(r, all)
	page.addWarning("cannot load some transaction details", view.loadDetails(ctx, client))
	return page, nil
}

// loadDetails fills in the start times, partitions and blocked offsets of the page's transactions.
func (v *transactionsView) loadDetails(ctx context.Context, client *userClient) error {
	var names []string
	for _, row := range v.Rows {
		names = append(names, row.ID)
	}
	if len(names) == 0 {
		return nil // an empty request would describe all transactions
	}

	described, err := client.DescribeTransactions(ctx, names...)
	err = ignorePartialFailure(err, len(described))
	if err != nil {
		return err
	}

	written := kadm.TopicsSet{}
	for i := range v.Rows {
		v.Rows[i].applyDescription(described[v.Rows[i].ID], written)
	}

	offsets, err := fetchLogOffsets(ctx, client, written)
	for _, row := range v.Rows {
		for i := range row.Partitions {
			row.Partitions[i].Offsets = offsets.statsFor(row.Partitions[i].topicPartition).unstableOffsets()
		}
	}
	return err
}

// applyDescription copies the coordinator's description to row and adds the listed partitions to
// written.
func (row *transactionRow) applyDescription(d kadm.DescribedTransaction, written kadm.TopicsSet) {
	if d.Err != nil {
		row.DescribeError = formatError(d.Err)
		return
	}

	row.Epoch = d.ProducerEpoch
	row.Timeout = time.Duration(d.TimeoutMillis) * time.Millisecond
	if !isTxnOpen(d.State) {
		return
	}

	if d.StartTimestamp > 0 {
		row.StartTime = time.UnixMilli(d.StartTimestamp)
	}
	for _, t := range d.Topics.Sorted() {
		for _, partition := range t.Partitions {
			if len(row.Partitions) == maxTxnPartitionsShown {
				row.Omitted++
				continue
			}
			tp := topicPartition{Topic: t.Topic, Partition: partition}
			row.Partitions = append(row.Partitions, txnPartition{topicPartition: tp})
			written.Add(t.Topic, partition)
		}
	}
}
