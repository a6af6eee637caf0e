package transport

import (
	"fmt"
	"strings"
	"testing"
)

func TestWindowAssertsInvariants(t *testing.T) {
	tests := []struct {
		want    string
		corrupt func(*Window)
	}{
		{want: "are credited", corrupt: func(w *Window) { w.acked = w.sent + 1000 }},
		{want: "-1 permits are outstanding", corrupt: func(w *Window) { w.permits.outstanding = -1 }},
		{want: "9 permits are outstanding", corrupt: func(w *Window) { w.permits.outstanding = concurrentPermits + 1 }},
		{want: "backlog are queued", corrupt: func(w *Window) { w.onDequeued(BulkMessage{Bytes: 1000, Backlog: true}) }},
		{want: "without being queued", corrupt: func(w *Window) { w.onDequeued(BulkMessage{Bytes: 1000}) }},
		{want: "the link has room", corrupt: func(w *Window) { w.permits.push(&Permit{}) }},
		{want: "are parked behind", corrupt: func(w *Window) { w.permits.parked[2] = []*Permit{{}} }},
	}

	for _, test := range tests {
		t.Run(test.want, func(t *testing.T) {
			w := NewWindow(16 << 20)
			w.Charge(&BulkMessage{RaftGroup: 1, Bytes: 1000})
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, test.want) {
					t.Errorf("got panic %q, want one that contains %q", got, test.want)
				}
			}()

			test.corrupt(w)
			w.tryAcquire(1)
		})
	}
}
