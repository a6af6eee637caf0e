package console

import (
	"reflect"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// Discarding changes neither the page nor the start of the next, even with unordered timestamps.
func TestDiscardExcessPreservesPage(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		partitions := rapid.SliceOf(rapid.SliceOf(rapid.Int64Range(0, 9))).Draw(t, "timestamps")
		backward := rapid.Bool().Draw(t, "backward")
		read := func(discard bool) (rows []*message, resume []int64, retained int) {
			r := &recordReader{backward: backward, remainingRows: 5}
			var cursors []*cursor
			for p, timestamps := range partitions {
				c := &cursor{}
				for i, ms := range timestamps {
					c.buffered = append(c.buffered, &message{
						Partition: int32(p), Offset: int64(i), Time: time.UnixMilli(ms), excerpt: new(recordExcerpt),
					})
				}
				cursors = append(cursors, c)
				if discard {
					r.discardExcess(cursors)
				}
			}
			rows, err := r.readMerged(t.Context(), cursors, r.remainingRows)
			if err != nil {
				t.Fatal(err)
			}
			for _, c := range cursors {
				resume = append(resume, c.resumeOffset(r.backward))
				for _, m := range c.buffered {
					if m.excerpt != nil {
						retained++
					}
				}
			}
			return rows, resume, retained
		}
		wantRows, wantResume, _ := read(false)
		rows, resume, retained := read(true)
		if !reflect.DeepEqual(rows, wantRows) || !reflect.DeepEqual(resume, wantResume) || retained > 0 {
			t.Fatalf("got rows %v, offsets %v and %d other records, want %v, %v and 0",
				rows, resume, retained, wantRows, wantResume)
		}
	})
}

func TestMessageLimitsHeaderBytes(t *testing.T) {
	display := displayOptions{maxKeyBytes: 1024}
	for count, want := range map[int]int{16: 1024, 17: 512, maxHeadersShown: 128} {
		var r batch.Record
		for range count {
			r.Headers = append(r.Headers, batch.Header{Value: make([]byte, 2000)})
		}
		if got := len(display.newMessage(r).excerpt.headers[count-1].value.head); got != want {
			t.Errorf("%d headers: retained %d bytes of each, want %d", count, got, want)
		}
	}
}
