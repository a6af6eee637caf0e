package selftest

import (
	"context"
	"net/http"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/storage"
)

// A clock is told to be off by what is certain, and by no more.
func TestClock(t *testing.T) {
	now := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	for theirs, want := range map[time.Duration]string{0: "good", 900 * time.Millisecond: "good", time.Second: "good", 4 * time.Second: "failed", -4 * time.Second: "failed"} {
		answer := http.Header{"Date": {now.Add(theirs).Format(http.TimeFormat)}}
		if got := Clock("n", now, now.Add(10*time.Millisecond), answer); got.Result != want {
			t.Errorf("off by %v: %+v, want %s", theirs, got, want)
		}
	}
	if got := Clock("n", now, now, http.Header{}); got.Good() {
		t.Errorf("no time at all: %+v", got)
	}
}

// What is measured leaves nothing behind, and a directory that cannot be written fails.
func TestDisk(t *testing.T) {
	dir := t.TempDir()
	all := Disk(&looking{Context: t.Context(), dir: dir}, dir)
	if len(all) != 2 || !all[0].Good() || !all[1].Good() {
		t.Errorf("%+v", all)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Error(left, err)
	}
	if all := Disk(t.Context(), dir+"/nothing"); len(all) != 1 || all[0].Good() {
		t.Errorf("%+v", all)
	}
}

// looking lists a directory whenever it is asked whether to go on, and ends each measurement in its
// tenth round.
type looking struct {
	context.Context
	dir   string
	seen  []os.DirEntry
	asked int
}

func (l *looking) Err() error {
	now, _ := os.ReadDir(l.dir)
	l.seen = append(l.seen, now...)
	if l.asked++; l.asked%10 == 0 {
		return context.Canceled
	}
	return nil
}

// Who is killed in the middle leaves nothing, either.
func TestDiskHasNoFile(t *testing.T) {
	l := &looking{Context: t.Context(), dir: t.TempDir()}
	if Disk(l, l.dir); len(l.seen) > 0 {
		t.Errorf("%v", l.seen)
	}
}

// A test never takes what a node on the same disk needs.
func TestDiskThatIsNearlyFull(t *testing.T) {
	for free, want := range map[int64]bool{0: false, 2 << 30: false, 3 << 30: true} {
		if got := roomy(storage.Room{Free: free, Total: 40 << 30}); got != want {
			t.Errorf("%d MiB free: %t", free>>20, got)
		}
	}
}

// A broker that hangs does not take the time of those after it.
func TestABrokerThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		r := answers(t.Context(), "b", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
		if r.Good() || time.Since(began) > brokerTime {
			t.Errorf("%+v after %v", r, time.Since(began))
		}
	})
}
