package badger

import "testing"

// The test trims large entries from a store with a small average entry size. Counting them at the
// average would greatly delay reclamation.
func TestDeadBytesUseActualEntrySizes(t *testing.T) {
	for _, reopen := range []bool{false, true} {
		dir := t.TempDir()
		s := mustOpen(t, dir)
		small, large := newLogGenerator(1, 1<<40, 100), newLogGenerator(2, 1<<40, 64<<10)
		for range 5 {
			mustWrite(t, s, small.nextAppend(2000))
		}
		for range 4 {
			mustWrite(t, s, large.nextAppend(64))
		}
		large.retainEntries = 16
		mustWrite(t, s, large.nextAppend(1))
		if reopen { // Open rebuilds the deletion queue
			mustClose(t, s)
			s = mustOpen(t, dir)
		}
		reclaimAll(t, s)
		want := uint64(4*64-15) * 64 << 10
		if got := s.reclaim.dead; got < want*95/100 || got > want*105/100 {
			t.Errorf("reopen=%v: got %d dead bytes, want %d", reopen, got, want)
		}
		mustClose(t, s)
	}
}
