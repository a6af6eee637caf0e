package transport

import (
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

// permitRecorder requests permits of a window, and records their grants in order.
type permitRecorder struct {
	window  *Window
	names   []string
	granted []*Permit
}

// newBlockedRecorder returns a recorder whose window grants nothing until resume.
func newBlockedRecorder() *permitRecorder {
	r := &permitRecorder{window: NewWindow(64 << 20)}
	r.window.ApplyCredit(Credit{Busy: true})
	return r
}

func (r *permitRecorder) resume() { r.window.ApplyCredit(Credit{}) }

func (r *permitRecorder) request(name string, urgent bool) *Permit {
	return r.requestFor(0, name, urgent)
}

func (r *permitRecorder) requestFor(raftGroup storage.RaftGroupID, name string, urgent bool) *Permit {
	return r.window.RequestPermit(raftGroup, urgent, func(p *Permit) {
		r.names = append(r.names, name)
		r.granted = append(r.granted, p)
	})
}

// releaseAll releases each permit when it is granted, and returns the order of the grants.
func (r *permitRecorder) releaseAll() string {
	for i := 0; i < len(r.granted); i++ {
		r.granted[i].Release()
	}
	return strings.Join(r.names, "")
}

func TestPermitsAreGrantedInOrderWithUrgentOnesFirst(t *testing.T) {
	r := newBlockedRecorder()
	r.request("a", false)
	canceled := r.request("b", false)
	expedited := r.request("c", false)
	r.request("d", false)
	r.request("E", true)
	canceled.Release()
	expedited.Expedite()

	r.resume()

	if got, want := r.releaseAll(), "Ecad"; got != want {
		t.Errorf("got grants %q, want %q", got, want)
	}
}

func TestUrgentPermitsDoNotStarveOthers(t *testing.T) {
	r := newBlockedRecorder()
	for range 2 {
		r.request("o", false)
	}
	for range 16 {
		r.request("U", true)
	}

	r.resume()

	if got, want := r.releaseAll(), "UUUUUUUoUUUUUUUoUU"; got != want {
		t.Errorf("got grants %q, want %q", got, want)
	}
}

func TestPermitsWaitForQueueToDrain(t *testing.T) {
	r := &permitRecorder{window: NewWindow(64 << 20)}
	queue := BulkQueue{Window: r.window}
	for range 100 {
		r.request("p", false)
	}

	// Every holder uses its permit, but the socket takes nothing.
	for i := 0; i < len(r.granted); i++ {
		m := BulkMessage{RaftGroup: 1, Bytes: int(r.window.permitBytes()), Backlog: true}
		r.window.Charge(&m)
		queue.Push(m)
		r.granted[i].Release()
	}
	if got := r.window.InFlightBytes(); got != maxBacklogQueueBytes {
		t.Errorf("a stalled link holds %d bytes of backlog, want %d", got, maxBacklogQueueBytes)
	}
	if !r.window.HasRoom(1<<20, false) {
		t.Error("the backlog leaves no room for new entries")
	}

	queue.Pop()
	if got, want := len(r.granted), concurrentPermits+1; got != want {
		t.Errorf("%d permits are granted after one message has left, want %d", got, want)
	}
}

// queueNewEntries queues an append that needs no permit.
func queueNewEntries(queue *BulkQueue, raftGroup storage.RaftGroupID) {
	m := BulkMessage{RaftGroup: raftGroup, Bytes: 8 << 10}
	queue.Window.Charge(&m)
	queue.Push(m)
}

// The backlogs of the busy groups could not leave the queue before the whole window has drained.
func TestPermitIsNotDelayedByGroupsWithQueuedEntries(t *testing.T) {
	const busyGroups = 3 * concurrentPermits
	r := &permitRecorder{window: NewWindow(16 << 20)}
	queue := &BulkQueue{Window: r.window}
	for i := 0; r.window.HasRoom(8<<10, false); i++ {
		queueNewEntries(queue, storage.RaftGroupID(1+i%busyGroups))
	}
	for raftGroup := range storage.RaftGroupID(busyGroups) {
		r.requestFor(1+raftGroup, "b", true)
	}

	r.requestFor(busyGroups+1, "Q", true)
	r.request("c", false)

	if got, want := r.releaseAll(), "Qc"; got != want {
		t.Errorf("got grants %q while the window is full, want %q", got, want)
	}

	for queue.Len() > 0 {
		queue.Pop()
	}
	if got, want := r.releaseAll(), "Qc"+strings.Repeat("b", busyGroups); got != want {
		t.Errorf("got grants %q after the queue has drained, want %q", got, want)
	}
}

func TestPermitWaitsForEntriesQueuedAfterItsRequest(t *testing.T) {
	r := newBlockedRecorder()
	queue := &BulkQueue{Window: r.window}
	r.requestFor(1, "a", false)
	canceled := r.requestFor(1, "b", false)
	expedited := r.requestFor(1, "C", false)
	queueNewEntries(queue, 1)
	queueNewEntries(queue, 1)

	r.resume()
	canceled.Release()
	expedited.Expedite()
	queue.Pop()
	if got := r.releaseAll(); got != "" {
		t.Errorf("got grants %q while an append is queued, want none", got)
	}

	queue.Pop()
	if got, want := r.releaseAll(), "Ca"; got != want {
		t.Errorf("got grants %q, want %q", got, want)
	}
}

// A lagging follower is sent an empty append after every heartbeat.
func TestPermitDoesNotWaitForEmptyAppend(t *testing.T) {
	r := &permitRecorder{window: NewWindow(16 << 20)}
	r.window.Charge(&BulkMessage{RaftGroup: 1, Bytes: estimateMessageBytes(nil)})

	r.requestFor(1, "p", false)

	if len(r.granted) != 1 {
		t.Error("the permit still waits")
	}
}

func TestParkedPermitIsGrantedWhenPeerIsRemoved(t *testing.T) {
	r := &permitRecorder{window: NewWindow(16 << 20)}
	queueNewEntries(&BulkQueue{Window: r.window}, 1)
	r.requestFor(1, "a", false)

	r.window.Close()
	r.requestFor(1, "b", false)

	if got, want := r.releaseAll(), "ab"; got != want {
		t.Errorf("got grants %q, want %q", got, want)
	}
}

func TestNewEntriesLeaveRoomForPermits(t *testing.T) {
	r := &permitRecorder{window: NewWindow(16 << 20)}
	for _, bytes := range []int{1 << 20, 16 << 10, 1000} {
		for r.window.HasRoom(bytes, false) {
			r.window.Charge(&BulkMessage{RaftGroup: 1, Bytes: bytes})
		}
	}

	r.request("p", false)

	if len(r.granted) != 1 {
		t.Errorf("no permit is granted with %d bytes of new entries in flight", r.window.InFlightBytes())
	}
}

// Otherwise every reconnect of the control connection would admit another window to the queue.
func TestQueueDiscardsMessagesOfLostConnection(t *testing.T) {
	queue := BulkQueue{Window: NewWindow(16 << 20)}
	push := func() {
		m := BulkMessage{RaftGroup: 1, Bytes: 1000, Backlog: true}
		queue.Window.Charge(&m)
		queue.Push(m)
	}

	push()
	queue.Window.Reset()
	push()

	if _, isCurrent := queue.Pop(); isCurrent {
		t.Error("the message from before the reset would be sent")
	}
	if _, isCurrent := queue.Pop(); !isCurrent {
		t.Error("the message from after the reset would be discarded")
	}
	if got := queue.Window.permits.queuedBytes; got != 0 {
		t.Errorf("the empty queue counts %d bytes, want 0", got)
	}
}

func TestWaitingPermitIsGrantedWhenConnectionEnds(t *testing.T) {
	tests := []struct {
		name string
		end  func(*Window)
	}{
		{name: "reconnect", end: (*Window).Reset},
		{name: "peer removed", end: (*Window).Close},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			r := newBlockedRecorder()
			r.window.Charge(&BulkMessage{RaftGroup: 1, Bytes: 100 << 20})
			waiting := r.request("p", false)

			test.end(r.window)

			if !slices.Contains(r.granted, waiting) {
				t.Error("the permit still waits")
			}
		})
	}
}
