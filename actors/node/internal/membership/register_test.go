package membership

import "testing"

// One in 64 random ids would begin with a dash.
func TestNoClusterIDLooksLikeAnOption(t *testing.T) {
	for range 5000 {
		if id := newClusterID(); id[0] == '-' {
			t.Fatalf("the id %s", id)
		}
	}
}
