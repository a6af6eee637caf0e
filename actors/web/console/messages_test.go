package console

import (
	"context"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/batch"
)

func newMessagesView(query string, now time.Time) (*messagesView, error) {
	view := &messagesView{messageQuery: parseMessageQuery(httptest.NewRequest("GET", "/"+query, nil))}
	return view, view.resolve([]int32{0, 1}, now)
}

// readPage reads the page at query from two partitions. leaderless is a partition or -1.
func (l *fakeLog) readPage(t *testing.T, query string, leaderless int32) *messagesView {
	t.Helper()
	view, err := newMessagesView(query, time.Now())
	if err != nil {
		t.Fatal(err)
	}

	positions := decodeCursor(view.query.Get("on"))
	if positions == nil {
		positions = map[int32]int64{0: notStarted, 1: notStarted}
	}
	var cursors []*cursor
	for _, c := range l.cursors(2, false) {
		var isListed bool
		if c.next, isListed = positions[c.Partition]; !isListed {
			continue
		}
		if c.Partition == leaderless {
			c.Leader, c.Start, c.End = -1, -1, -1
		}
		c.seek(view.firstOffset, view.IsBackward())
		cursors = append(cursors, c)
	}

	if err := view.readRows(t.Context(), l.reader(false), cursors); err != nil {
		t.Fatal(err)
	}
	return view
}

func TestSearchResumesUnavailablePartition(t *testing.T) {
	for _, from := range []string{"newest", "start"} {
		for _, isLeaderless := range []bool{false, true} {
			for _, outage := range [][]int{{0}, {1}, {1, 2, 3, 4, 5}} { // page numbers
				log := newFakeLog(t, uncompressed, 5, 10, []byte("x"))
				view := &messagesView{Next: "?count=20&find=x&from=" + from}
				seen := map[[2]int64]bool{}
				for page := 0; view.Next != ""; page++ {
					isDown, leaderless := slices.Contains(outage, page), int32(-1)
					log.errs = nil
					if isDown && isLeaderless {
						leaderless = 1
					} else if isDown {
						log.errs = map[int32]error{1: kerr.NotLeaderForPartition}
					}

					view = log.readPage(t, view.Next, leaderless)
					for _, m := range view.Rows {
						seen[[2]int64{int64(m.Partition), m.Offset}] = true
					}
					if (view.Unavailable == 1) != isDown {
						t.Errorf("outage %v: page %d reports %d unavailable partitions", outage, page, view.Unavailable)
					}
				}

				if p := view.Progress; len(seen) != 100 || p.Found != 100 || p.Scanned != 100 {
					t.Errorf("from %s, outage %v: got %d distinct rows and %+v, want 100", from, outage, len(seen), p)
				}
			}
		}
	}
}

func TestSearchReportsSkippedRecordsUntilLastPage(t *testing.T) {
	wanted := batch.Header{Key: "wanted"}
	records := make([]batch.Record, 60)
	for i := range records {
		records[i].Headers = append(make([]batch.Header, maxHeadersShown), wanted)
	}
	for _, i := range []int{1, 30, 58} {
		records[i].Headers = append(make([]batch.Header, 2*maxHeadersSearched), wanted)
	}
	log := &fakeLog{batches: []batch.Batch{batch.Build(records)}, end: 60}

	for _, from := range []string{"newest", "start"} {
		view := &messagesView{Next: "?count=20&header=wanted&from=" + from}
		for view.Next != "" {
			view = log.readPage(t, view.Next, -1)
		}
		if p := view.Progress; p.Found != 2*57 || p.Scanned != 2*57 || p.Skipped != 2*3 {
			t.Errorf("from %s: got %+v, want 114 matches and 6 skipped records", from, p)
		}
	}
}

func TestMessageQueryNeverIgnoresTypedBounds(t *testing.T) {
	now := time.Date(2027, 1, 8, 0, 0, 0, 0, time.UTC)
	for query, want := range map[string]string{
		"":                              "",
		"at=7d":                         " from 2027-01-01 00:00:00 UTC",
		"at=7d&from=start&until=1d":     " from 2027-01-01 00:00:00 UTC until 2027-01-07 00:00:00 UTC",
		"at=7d&from=offset":             " from 2027-01-01 00:00:00 UTC",
		"at=2027-01-04+09:00:00+UTC":    " from 2027-01-04 09:00:00 UTC",
		"at=42":                         " from offset 42",
		"at=1798761600000":              " from 2027-01-01 00:00:00 UTC",
		"at=1798761600000&from=offset":  " from offset 1798761600000",
		"at=1798761600&from=time":       "error: looks like seconds",
		"at=1798761600":                 "error: looks like seconds",
		"at=1798761600&from=start":      "error: looks like seconds",
		"at=1798761600&from=offset":     " from offset 1798761600",
		"at=1798761600&on=0-1798761700": " from offset 1798761600",
		"at=soon":                       "error: start time: invalid time",
		"from=offset":                   "error: invalid start offset",
		"until=soon":                    "error: end time: invalid time",
		"at=1d&until=7d":                "error: must be after",
		"until=1d&live=1":               "error: live tail",
		"partition=2":                   "error: no partition",
	} {
		view, err := newMessagesView("?"+query, now)
		if wantErr, isError := strings.CutPrefix(want, "error: "); isError {
			if err == nil || !strings.Contains(err.Error(), wantErr) {
				t.Errorf("%s: got error %v, want %q", query, err, wantErr)
			}
			continue
		}

		later, laterErr := newMessagesView("?"+view.nextPageQuery().Encode(), now.Add(time.Hour))
		if err != nil || laterErr != nil || view.Range() != want || later.Range() != want {
			t.Errorf("%s: got %q, then %q, and errors %v and %v, want %q",
				query, view.Range(), later.Range(), err, laterErr, want)
		}
	}
}

func TestAdjacentURLPassesOffsetsWithoutRecords(t *testing.T) {
	log := newFakeLog(t, uncompressed, 1, 1, nil)
	log.end += 50
	log.appendBatch(t, uncompressed, 2, nil)
	adjacent := func(ctx context.Context, offset int64) [2]string {
		v := &messageView{message: &message{Offset: offset}, reader: log.reader(false), cursor: log.cursors(1, false)[0]}
		return [2]string{v.adjacentURL(ctx, true), v.adjacentURL(ctx, false)}
	}

	// The fake clock does not advance, so a busy machine cannot exhaust the time limit.
	synctest.Test(t, func(t *testing.T) {
		for offset, want := range map[int64][2]string{0: {"", "51"}, 51: {"0", "52"}, 52: {"51", ""}} {
			if got := adjacent(t.Context(), offset); got != want {
				t.Errorf("offset %d: got %q, want %q", offset, got, want)
			}
		}

		log.errs = map[int32]error{0: kerr.KafkaStorageError}
		if got, want := adjacent(t.Context(), 0)[1], "../messages?partition=0&from=start&on=0-1"; got != want {
			t.Errorf("unreadable gap: got %q, want %q", got, want)
		}
	})
}
