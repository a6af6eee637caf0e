package dev

import "testing"

// Without reservations, 100 random ranges almost certainly overlap.
func TestReservedPortsDoNotOverlap(t *testing.T) {
	used := map[int]bool{}
	for range 100 {
		base, release, err := ReservePorts(1)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(release)
		for port := base; port < base+portsPerNode; port++ {
			if used[port] {
				t.Fatalf("port %d was reserved twice", port)
			}
			used[port] = true
		}
	}
}
