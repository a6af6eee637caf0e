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

// transactionsView is a page of the list of transactional ids.
type transactionsView struct {
	Find string
	Open int // of all
	Rows []transactionRow
	pager
}

type transactionRow struct {
	ID, State   string
	Producer    int64
	Epoch       int16
	Coordinator int32
	Began       time.Time // zero: none is open
	Timeout     time.Duration
	Holds       []heldPart
	More        int // partitions that are not shown
	Unknown     string
}

// heldPart is a partition that an open transaction has written to.
type heldPart struct {
	topicPartition
	Offsets int64 // that nobody who reads committed records gets yet, for this or another transaction
}

// open reports whether a transaction in this state has not ended.
func open(state string) bool {
	return state == "Ongoing" || strings.HasPrefix(state, "Prepare")
}

// shownParts is how many partitions of a transaction a page names.
const shownParts = 20

func (c *Console) transactionsPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.ask(r)
	if err != nil {
		return nil, err
	}
	listed, err := client.ListTransactions(ctx, nil, nil)
	if err = ignorePartialFailure(err, len(listed)); err != nil {
		return nil, err
	}
	p := &transactionsView{Find: strings.TrimSpace(r.FormValue("find"))}
	var all []transactionRow
	for _, x := range listed.Sorted() {
		if open(x.State) {
			p.Open++
		}
		if strings.Contains(strings.ToLower(x.TxnID), strings.ToLower(p.Find)) {
			all = append(all, transactionRow{ID: x.TxnID, State: x.State, Producer: x.ProducerID, Coordinator: x.Coordinator})
		}
	}
	slices.SortStableFunc(all, func(a, b transactionRow) int { return cmp.Compare(boolToInt(open(b.State)), boolToInt(open(a.State))) })
	p.pager, p.Rows = turn(r, all)
	v := &pageData{Title: "Transactions", Body: p, RefreshSeconds: 5}
	v.addWarning("what transactions hold back is not all known", p.describe(ctx, client))
	return v, nil
}

// describe adds since when the transactions of a page are open, and what they hold back.
func (p *transactionsView) describe(ctx context.Context, client *asker) error {
	var names []string
	for _, row := range p.Rows {
		names = append(names, row.ID)
	}
	if len(names) == 0 {
		return nil // which would be all
	}
	told, err := client.DescribeTransactions(ctx, names...)
	if err = ignorePartialFailure(err, len(told)); err != nil {
		return err
	}
	written := kadm.TopicsSet{}
	for i := range p.Rows {
		p.Rows[i].add(told[p.Rows[i].ID], written)
	}
	held, err := fetchLogOffsets(ctx, client, written)
	for _, row := range p.Rows {
		for i := range row.Holds {
			row.Holds[i].Offsets = held.statsFor(row.Holds[i].topicPartition).unstableOffsets()
		}
	}
	return err
}

// add takes what its coordinator tells, and notes where the transaction has written.
func (row *transactionRow) add(d kadm.DescribedTransaction, written kadm.TopicsSet) {
	if d.Err != nil {
		row.Unknown = formatError(d.Err)
		return
	}
	row.Epoch, row.Timeout = d.ProducerEpoch, time.Duration(d.TimeoutMillis)*time.Millisecond
	if !open(d.State) {
		return
	}
	if d.StartTimestamp > 0 {
		row.Began = time.UnixMilli(d.StartTimestamp)
	}
	for _, t := range d.Topics.Sorted() {
		for _, partition := range t.Partitions {
			if len(row.Holds) == shownParts {
				row.More++
				continue
			}
			row.Holds = append(row.Holds, heldPart{topicPartition: topicPartition{t.Topic, partition}})
			written.Add(t.Topic, partition)
		}
	}
}
