package groupcommit

import (
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/memory"
)

// outcomeRecorder records which writes became durable and which were rejected.
type outcomeRecorder struct {
	mu       sync.Mutex
	durable  []string
	rejected []string
}

func (r *outcomeRecorder) write(name string, a storage.Append) Write {
	note := func(to *[]string) {
		r.mu.Lock()
		defer r.mu.Unlock()
		*to = append(*to, name)
	}
	return Write{Append: a, Done: func() { note(&r.durable) }, OnRejected: func(err error) {
		if !isRejection(err) {
			panic(err)
		}
		note(&r.rejected)
	}}
}

// testStores returns an in-memory store and a Badger store.
func testStores(t *testing.T) map[string]storage.Store {
	t.Helper()
	b, err := badger.Open(badger.Options{Dir: t.TempDir(), Fatal: func(err error) { panic(err) }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return map[string]storage.Store{"memory": memory.New(), "badger": b}
}

// The other writes in the group commit in order. The rejected replica can still be quarantined, but
// its log writes fail.
func TestRejectedAppendDoesNotAffectOtherGroups(t *testing.T) {
	for kind, store := range testStores(t) {
		one, two := bootstrapAppend(1).State, bootstrapAppend(2).State
		two.RaftGroup = 2
		second := bootstrapAppend(2)
		second.State.RaftGroup = 2
		// Wait for the bootstrap writes. They have no OnRejected, so they must not be merged with
		// the invalid append.
		bootstrapped := make(chan struct{})
		g := []Write{{Append: bootstrapAppend(1)}, {Append: second, Done: func() { close(bootstrapped) }}}
		j := New(store, Options{Fatal: noFatal(t), MaxGroupBytes: 1 << 30})
		j.WriteAll(g)
		<-bootstrapped
		var l outcomeRecorder
		huge := appendN(one, 1, make([]byte, storage.MaxEntryBytes+1))
		good := appendN(two, 1, []byte("good"))
		hole := appendN(huge.State, 1, []byte("after a gap in the index"))
		j.WriteAll([]Write{
			l.write("good", good), l.write("huge", huge), l.write("barrier", storage.Append{}), l.write("hole", hole),
			l.write("quarantine", storage.Append{State: storage.State{RaftGroup: 1, Replica: 1}, Quarantine: true}),
			l.write("better", appendN(good.State, 2, []byte("better"))),
		})
		j.WriteAll([]Write{
			l.write("later", appendN(one, 1, []byte("later"))),
			l.write("unknown", storage.Append{State: storage.State{RaftGroup: 9, Replica: 9}, Quarantine: true}),
		})
		j.Close()
		if want := []string{"good", "barrier", "quarantine", "better"}; !slices.Equal(l.durable, want) {
			t.Errorf("%s: %v are durable, want %v", kind, l.durable, want)
		}
		if want := []string{"huge", "hole", "later", "unknown"}; !slices.Equal(l.rejected, want) {
			t.Errorf("%s: rejected writes = %v, want %v", kind, l.rejected, want)
		}
		if got := j.UnwrittenBytes(); got != 0 {
			t.Errorf("%s: %d bytes count as unwritten", kind, got)
		}
		states, err := store.Replicas()
		if err != nil || len(states) != 1 || states[0].Replica != 2 || states[0].Last.Index != two.Last.Index+3 {
			t.Errorf("%s: unexpected stored states %+v (error: %v)", kind, states, err)
		}
	}
}

// A rejection without OnRejected is fatal, as is a store failure.
func TestOtherFailuresAreFatal(t *testing.T) {
	for name, w := range map[string]Write{
		"no OnRejected": {Append: appendN(bootstrapAppend(1).State, 1, make([]byte, storage.MaxEntryBytes+1))},
		"disk failure":  {Append: bootstrapAppend(3), OnRejected: func(error) {}},
	} {
		store := memory.New()
		if err := store.Write([]storage.Append{bootstrapAppend(1)}); err != nil {
			t.Fatal(err)
		}
		if name == "disk failure" {
			store.FailWrites(errors.New("input/output error"))
		}
		var fatal error
		j := New(store, Options{Fatal: func(err error) { fatal = err }})
		w.Done = func() { t.Errorf("%s: acknowledged", name) }
		j.Write(w)
		j.Close()
		if fatal == nil {
			t.Errorf("%s: Fatal was not called", name)
		}
	}
}
