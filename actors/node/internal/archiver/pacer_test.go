package archiver

import (
	"testing"
	"time"
)

func TestPacerAdmitsUploadsInOrderAtConfiguredRate(t *testing.T) {
	const size = 1000
	var u uploadPacer
	u.limiter.SetRate(size)
	start := time.Unix(1, 0)
	now, partitions := start, []*ledPartition{{}, {}, {}}
	for i, p := range partitions {
		if admitted := u.reserve(p, size, now); admitted != (i == 0) {
			t.Fatalf("concurrent upload %d: admitted = %t", i, admitted)
		}
	}
	const uploads = 30
	for i := 1; i <= uploads; i++ {
		previous, want := partitions[(i-1)%3], partitions[i%3]
		_, delay := u.next(now)
		now = now.Add(delay)
		if u.reserve(previous, size, now) {
			t.Fatalf("upload %d overtook the waiting partitions", i)
		}
		if p, _ := u.next(now); p != want || !u.reserve(p, size, now) {
			t.Fatalf("upload %d was not admitted after %s", i, delay)
		}
	}
	if elapsed := now.Sub(start); elapsed.Round(time.Second) != uploads*time.Second {
		t.Errorf("%d uploads took %s, want one second each", uploads, elapsed)
	}
	for _, p := range partitions {
		u.remove(p)
	}
	if p, delay := u.next(now); p != nil || delay != 0 {
		t.Errorf("without waiting partitions, next = %v, %s", p, delay)
	}
}
