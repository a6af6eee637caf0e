package storagetest

import (
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

// testUsage checks Usage.Live after each operation that changes it.
func testUsage(t *testing.T, open Opener) {
	f := newFixture(t, open)
	checkLive := func(step string, want int64) {
		t.Helper()
		for _, when := range []string{"", ", reopened"} {
			u := f.Usage()
			// Allow for implementation-specific overhead.
			if off := u.Live - want; off < -500 || off > 3000 {
				t.Fatalf("%s%s: %d bytes are live, want %d", step, when, u.Live, want)
			}
			if u.Disk < u.Live {
				t.Fatalf("%s%s: %d bytes on disk are less than the %d that are live", step, when, u.Disk, u.Live)
			}
			f.reopen()
		}
	}

	a := bootstrapAppend(1)
	f.write(a)
	checkLive("bootstrapped", 0)

	b := appendAfter(a.State, makeEntries(11, 51, 5, 5000)...)
	f.write(b)
	checkLive("forty entries", 40*5000)

	c := appendAfter(b.State, makeEntries(41, 46, 6, 800)...)
	f.write(c)
	checkLive("a tail replaced", 30*5000+5*800)

	d := storage.Append{State: c.State, Checkpoint: checkpointAt(30, 5, make([]byte, 100_000))}
	d.State.Start = storage.Position{Index: 30, Term: 5}
	f.write(d)
	checkLive("trimmed", 10*5000+5*800+100_000)

	f.write(storage.Append{State: d.State, Checkpoint: checkpointAt(30, 5, make([]byte, 40_000))})
	checkLive("another checkpoint", 10*5000+5*800+40_000)

	e := storage.Append{State: d.State, NextEntries: makeEntries(21, 61, 7, 4000)}
	e.State.Next = storage.LogRange{
		Start: storage.Position{Index: 20, Term: 5},
		Last:  storage.Position{Index: 60, Term: 7},
	}
	f.write(e)
	checkLive("next generation staged", 10*5000+5*800+40_000+40*4000)

	g := storage.Append{State: d.State, Checkpoint: checkpointAt(60, 7, nil)}
	g.State.Generation = 1
	g.State.Term = 7
	g.State.Commit = 60
	g.State.Start = storage.Position{Index: 20, Term: 5}
	g.State.Last = storage.Position{Index: 60, Term: 7}
	f.write(g)
	checkLive("next generation activated", 40*4000)

	other := bootstrapAppend(2)
	f.write(other, appendAfter(other.State, makeEntries(11, 21, 5, 5000)...))
	checkLive("another replica", 40*4000+10*5000)

	f.write(storage.Append{State: g.State, Remove: true})
	checkLive("one removed", 10*5000)
}
