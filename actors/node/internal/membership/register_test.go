package membership

import "testing"

// One in 64 random ids would begin with a dash.
func TestClusterIDHasNoLeadingDash(t *testing.T) {
	for range 5000 {
		if id := newClusterID(); id[0] == '-' {
			t.Fatalf("cluster ID %s starts with a dash", id)
		}
	}
}
