package badger

import (
	"testing"

	"github.com/dgraph-io/badger/v4"
)

// A memtable is compacted once its table has left level 0, regardless of newer tables.
func TestCompactionTracker(t *testing.T) {
	tables := func(level0 ...uint64) (all []badger.TableInfo) {
		for _, id := range level0 {
			all = append(all, badger.TableInfo{ID: id})
		}
		return append(all, badger.TableInfo{ID: 100, Level: 6})
	}
	var w compactionTracker
	for _, step := range []struct {
		name    string
		flushed bool
		tables  []badger.TableInfo
		want    bool
	}{
		{"the memtable is being filled", false, tables(), false},
		{"an older table is in level 0", false, tables(1), false},
		{"flushed, both tables in level 0", true, tables(1, 2), false},
		{"the first is compacted, the next one is flushed", true, tables(2, 3), false},
		{"its table is compacted, newer ones are not", true, tables(3, 4), true},
	} {
		if got := w.update(step.flushed, step.tables); got != step.want {
			t.Errorf("%s: %v, want %v", step.name, got, step.want)
		}
	}
	var quick compactionTracker
	if !quick.update(true, tables()) {
		t.Error("update = false for a memtable compacted before the first poll")
	}
}
