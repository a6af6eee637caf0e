package logqueue

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// slowWriter delays each write until release is closed or the delay has passed.
type slowWriter struct {
	bytes.Buffer
	release chan struct{}
	delay   time.Duration
}

func newSlowWriter(delay time.Duration) *slowWriter {
	return &slowWriter{release: make(chan struct{}), delay: delay}
}

func (w *slowWriter) Write(p []byte) (int, error) {
	select {
	case <-w.release:
	case <-time.After(w.delay):
	}
	return w.Buffer.Write(p)
}

func TestBlockedOutputDropsAndReportsOldestRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, start := newSlowWriter(time.Hour), time.Now()
		q := New(slog.NewTextHandler(w, nil), nil)
		for i := range 20 {
			slog.New(q.Handler()).Info("large", "index", i, "value", strings.Repeat("x", maxQueuedBytes/10))
			synctest.Wait()
		}
		q.Flush(t.Context())
		if elapsed := time.Since(start); elapsed != FlushTimeout || q.Dropped() != 10 {
			t.Errorf("waited for %s and dropped %d records, want %s and 10", elapsed, q.Dropped(), FlushTimeout)
		}
		close(w.release)
		q.Flush(t.Context())
		lines := strings.Split(w.String(), "\n")
		for i, want := range map[int]string{0: "index=0", 1: "records=10", 2: "index=11", 10: "index=19"} {
			if !strings.Contains(lines[i], want) {
				t.Errorf("line %d is %.120s, want %s", i, lines[i], want)
			}
		}
	})
}

func TestFlushWritesFinalRecordsToSlowOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSlowWriter(5 * time.Millisecond)
		q := New(slog.NewTextHandler(w, nil), nil)
		for i := range 1000 {
			slog.New(q.Handler()).Info("record", "index", i)
		}
		q.Flush(t.Context())
		written := strings.Count(w.String(), "index=")
		if !strings.HasSuffix(w.String(), "index=999\n") || written+int(q.Dropped()) != 1000 {
			t.Errorf("wrote %d and dropped %d records, want 1000 in total and the last written", written, q.Dropped())
		}
	})
}

func TestFailedWriteIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		r.Close()
		q := New(slog.NewTextHandler(w, nil), nil)
		slog.New(q.Handler()).Info("record")
		if q.Flush(t.Context()); q.Dropped() != 1 {
			t.Errorf("dropped %d records, want 1", q.Dropped())
		}
	})
}

func TestQueuedRecordsMatchSynchronousOutput(t *testing.T) {
	logAndModify := func(h slog.Handler) {
		list, table, data, object := []int{1}, map[string]int{"a": 1}, []byte("a"), &struct{ N int }{1}
		log := slog.New(h)
		log.Info("blocks the output")
		log.Debug("disabled")
		log.With("list", list).WithGroup("g").Info("values", slog.Group("nested", "table", table), "data", data,
			"object", object, "error", fmt.Errorf("read: %w", io.EOF), "at", time.Now(), "elapsed", time.Second,
			"address", netip.IPv6Loopback(), "none", nil, "unset", (*netip.Addr)(nil))
		list[0], table["a"], data[0], object.N = 2, 2, 'b', 2
	}
	newHandler := func(w io.Writer) slog.Handler {
		return slog.NewMultiHandler(slog.NewTextHandler(w, nil), slog.NewJSONHandler(w, nil))
	}
	synctest.Test(t, func(t *testing.T) {
		got, want := newSlowWriter(time.Millisecond), &bytes.Buffer{}
		q := New(newHandler(got), nil)
		logAndModify(newHandler(want))
		logAndModify(q.Handler())
		if q.Flush(t.Context()); got.String() != want.String() {
			t.Errorf("got\n%swant\n%s", got, want)
		}
	})
}

func TestCloseWritesOnlyEarlierRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSlowWriter(time.Millisecond)
		q := New(slog.NewTextHandler(w, nil), nil)
		slog.New(q.Handler()).Info("before")
		q.Close()
		slog.New(q.Handler()).Info("after")
		q.Flush(t.Context())
		if got := w.String(); !strings.HasSuffix(got, "msg=before\n") {
			t.Errorf("got %q, want only the record before Close", got)
		}
	})
}
