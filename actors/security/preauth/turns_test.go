package preauth

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func host(n int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(n)}) }

// Many from one address keep one from another waiting for a single turn of theirs.
func TestAddressesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := NewTurns(1)
		turns.Take(host(1), nil)
		var all sync.WaitGroup
		var order []int
		for guest, from := range []int{1, 1, 1, 1, 2, 2, 3} {
			all.Go(func() {
				turns.Take(host(from), nil)
				defer turns.Give()
				order = append(order, guest)
			})
			synctest.Wait()
		}
		turns.Give()
		all.Wait()
		if want := []int{0, 4, 6, 1, 5, 2, 3}; !slices.Equal(order, want) {
			t.Errorf("guests had their turns in the order %v, want %v", order, want)
		}
	})
}

// Who is gone waits no longer, and has no turn.
func TestWhoIsGoneLeavesTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns, gone, had := NewTurns(1), make(chan struct{}), make(chan bool)
		turns.Take(host(1), nil)
		go func() { had <- turns.Take(host(2), gone) }()
		synctest.Wait()
		close(gone)
		if <-had {
			t.Error("it had a turn beside the only one")
		}
		turns.Give()
		turns.Take(host(3), nil)
	})
}

// However coming, going and giving meet, no more have a turn than may, and none is lost.
func TestNoTurnIsLost(t *testing.T) {
	const most = 3
	turns := NewTurns(most)
	var all sync.WaitGroup
	var inside atomic.Int32
	for guest := range 64 {
		all.Go(func() {
			for range 200 {
				gone := make(chan struct{})
				go close(gone)
				if !turns.Take(host(guest%5), gone) {
					continue
				}
				if n := inside.Add(1); n > most {
					t.Errorf("%d have a turn, at most %d", n, most)
				}
				<-gone
				inside.Add(-1)
				turns.Give()
			}
		})
	}
	all.Wait()
	if turns.free != most || turns.round.Len() > 0 || len(turns.of) > 0 {
		t.Errorf("%d turns are free, and %d and %d addresses wait", turns.free, turns.round.Len(), len(turns.of))
	}
}
