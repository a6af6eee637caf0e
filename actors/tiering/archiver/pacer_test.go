package archiver

import (
	"testing"
	"time"
)

func TestPacerAdmitsUploadsInOrderAtConfiguredRate(t *testing.T) {
	const size, uploads = 1000, 30
	var u uploadPacer
	u.limiter.SetRate(size)
	start := time.Unix(1, 0)
	now, partitions := start, []*ledPartition{{}, {}, {}}
	for _, p := range partitions {
		u.request(p, size)
	}
	for i := range uploads + 1 {
		now = now.Add(u.limiter.Delay(now))
		p, reserved := u.admit(now)
		if p != partitions[i%3] || reserved != size {
			t.Fatalf("upload %d was not admitted in order", i)
		}
		u.request(p, size)
		u.request(partitions[(i+1)%3], size) // A repeated request retains its position.
		if p, _ := u.admit(now); p != nil {
			t.Fatalf("an upload was admitted concurrently with upload %d", i)
		}
	}
	if elapsed := now.Sub(start); elapsed.Round(time.Second) != uploads*time.Second {
		t.Errorf("%d uploads took %s, want one second each", uploads, elapsed)
	}
	partitions[0].running = true
	for _, p := range partitions[1:] {
		u.request(p, 0)
	}
	if p, _ := u.admit(now.Add(time.Hour)); p != nil {
		t.Error("a running or withdrawn partition was admitted")
	}
}

func TestChecksAndUploadsAlternate(t *testing.T) {
	var a Archiver
	checked, uploading := &ledPartition{}, &ledPartition{}
	counts := make(map[*ledPartition]int)
	for range 10 {
		a.queue = []*ledPartition{{running: true}, checked}
		a.pacer.request(uploading, 1)
		p, _ := a.nextPartition(time.Time{})
		counts[p]++
	}
	if counts[checked] != 5 || counts[uploading] != 5 {
		t.Errorf("got %d checks and %d uploads, want 5 each", counts[checked], counts[uploading])
	}
}
