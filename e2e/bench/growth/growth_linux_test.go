package growth

import (
	"os"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func TestMain(m *testing.M) {
	RunIfChild()
	os.Exit(m.Run())
}

func TestSyntheticHistoryHasRequestedSize(t *testing.T) {
	longtest.Require(t)
	w := Workload{
		History:     badger.SyntheticHistory{Logs: 10, Bytes: 1000 * storage.MaxPackBytes},
		AppendBytes: 100 << 10, BytesPerSecond: 1 << 30, MergeDelay: time.Millisecond,
	}
	r, err := w.Run(t.Context(), t.TempDir())
	want := w.History.Bytes + w.AppendBytes + 10*storage.TailEntries*badger.SyntheticEntryBytes
	if err != nil || r.StoredBytes != want {
		t.Errorf("the store has %d bytes, want %d: %v", r.StoredBytes, want, err)
	}
}

func TestCheckMerging(t *testing.T) {
	const pack = storage.MaxPackBytes
	w := Workload{History: badger.SyntheticHistory{Logs: 10}, AppendBytes: 100 * pack, MergeDelay: time.Second}
	for _, c := range []struct {
		final   Layout
		backlog int64
		ok      bool
	}{
		{Layout{90, 90 * pack, 10 * pack}, 14 * pack, true},
		{Layout{90, 90 * pack, 10 * pack}, 15 * pack, false},
		{Layout{89, 89 * pack, 11 * pack}, 14 * pack, false},
		{Layout{120, 90 * pack, 10 * pack}, 14 * pack, false},
		{Layout{}, 0, false},
	} {
		r := Result{Append: Cost{Elapsed: 100 * time.Second}, AtCrash: Layout{UnmergedBytes: c.backlog}, Final: c.final}
		if err := w.CheckMerging(r); (err == nil) != c.ok {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
