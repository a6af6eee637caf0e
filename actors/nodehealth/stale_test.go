package nodehealth

import "testing"

func TestMetadataLag(t *testing.T) {
	type checks struct {
		count              int
		applied, committed uint64
		connected, stale   bool // stale is the expected result after the last check
	}
	fenced := checks{10, 5, 7, false, true}
	for name, steps := range map[string][]checks{
		"disconnected but current": {{100, 5, 5, false, false}},
		"disconnected and lagging": {{9, 5, 6, false, false}, {1, 5, 6, false, true}},
		"connected and lagging":    {{29, 5, 6, true, false}, {1, 5, 6, true, true}},
		"election while lagging":   {{20, 5, 6, true, false}, {2, 5, 6, false, false}},
		"slow progress":            {{29, 5, 6, true, false}, {29, 6, 9, true, false}, {29, 9, 20, true, false}},
		"quorum lost":              {{9, 5, 6, false, false}, {100, 5, 0, false, false}},
		"quorum lost while fenced": {fenced, {100, 5, 0, false, true}, {1, 7, 0, false, false}},
		"catching up":              {fenced, {1, 5, 20, true, true}, {1, 9, 21, true, true}, {1, 21, 22, true, false}},
		"forced recovery":          {fenced, {1, 6, 6, true, false}},
	} {
		var d metadataLag
		for i, s := range steps {
			for range s.count {
				d.observe(s.applied, s.committed, s.connected)
			}
			if d.stale() != s.stale {
				t.Errorf("%s, step %d: stale = %v, want %v", name, i, d.stale(), s.stale)
			}
		}
	}
}
