//go:build qualify && linux

package qualify

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
)

// total is the state of one account in the Streams application.
type total struct{ changes, balance int }

// replay rebuilds the table and the totals from the committed output of the pipeline. It is safe
// for concurrent use.
type replay struct {
	changes, updates atomic.Int64 // records of ordersTopic and totalsTopic
	inserts          atomic.Int64 // changes that create a row

	mu        sync.Mutex
	orders    map[int]order
	got, want map[int]total // by account
}

func newReplay() *replay {
	return &replay{orders: map[int]order{}, got: map[int]total{}, want: map[int]total{}}
}

// apply returns an error if the record reveals a lost, repeated or reordered record.
func (r *replay) apply(topic, value string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if topic == ordersTopic {
		return r.applyChange(value)
	}
	var account int
	var t total
	if _, err := fmt.Sscan(value, &account, &t.changes, &t.balance); err != nil {
		return err
	}
	if t.changes != r.got[account].changes+1 {
		return fmt.Errorf("account %d: total %+v follows %+v", account, t, r.got[account])
	}
	r.got[account] = t
	r.updates.Add(1)
	return nil
}

// applyChange requires each change to start from the row that the previous change left, which
// detects a lost or repeated change even if the final table is correct.
func (r *replay) applyChange(value string) error {
	var change struct{ Before, After order }
	if err := json.Unmarshal([]byte(value), &change); err != nil {
		return err
	}
	row := cmp.Or(change.After, change.Before)
	if r.orders[row.ID] != change.Before {
		return fmt.Errorf("change does not apply to row %+v: %s", r.orders[row.ID], value)
	}
	r.orders[row.ID] = change.After
	if change.After.ID == 0 {
		delete(r.orders, row.ID)
	} else if change.Before.ID == 0 {
		r.inserts.Add(1)
	}
	t := r.want[row.Account]
	r.want[row.Account] = total{t.changes + 1, t.balance + change.After.Amount - change.Before.Amount}
	r.changes.Add(1)
	return nil
}

// compare returns an error unless both topics reflect exactly the given table.
func (r *replay) compare(table map[int]order) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	inserts := slices.Max(slices.Collect(maps.Keys(table))) // IDs are consecutive
	if r.inserts.Load() != int64(inserts) || !maps.Equal(r.orders, table) {
		return fmt.Errorf("replayed table differs: got %d rows after %d inserts, want %d after %d",
			len(r.orders), r.inserts.Load(), len(table), inserts)
	}
	if !maps.Equal(r.got, r.want) {
		return fmt.Errorf("got totals %v, want %v", r.got, r.want)
	}
	return nil
}

func TestReplayDetectsLostAndRepeatedRecords(t *testing.T) {
	records := [][2]string{
		{ordersTopic, `{"after":{"id":1,"amount":5}}`},
		{ordersTopic, `{"after":{"id":2,"amount":7}}`},
		{ordersTopic, `{"before":{"id":2,"amount":7},"after":{"id":2,"amount":8}}`},
		{ordersTopic, `{"before":{"id":1,"amount":5}}`},
		{totalsTopic, "0 1 5"}, {totalsTopic, "0 2 12"}, {totalsTopic, "0 3 13"}, {totalsTopic, "0 4 8"},
	}
	check := func(records [][2]string) (err error) {
		r := newReplay()
		for _, record := range records {
			err = errors.Join(err, r.apply(record[0], record[1]))
		}
		return errors.Join(err, r.compare(map[int]order{2: {ID: 2, Amount: 8}}))
	}
	if err := check(records); err != nil {
		t.Fatal(err)
	}
	for i, record := range records {
		if check(slices.Concat(records[:i], records[i+1:])) == nil {
			t.Errorf("loss of %s was not detected", record)
		}
		if check(slices.Concat(records[:i+1], records[i:])) == nil {
			t.Errorf("repetition of %s was not detected", record)
		}
	}
}
