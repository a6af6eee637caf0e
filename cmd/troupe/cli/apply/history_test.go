package apply

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestHistoryRetainsLatestFiles(t *testing.T) {
	h, other := History{"a", 3}, History{"ab", 1}
	settings := metadata.MergeConfigs(nil, other.Add(nil, "0"), false)
	for latest := range 20 {
		settings = metadata.MergeConfigs(settings, h.Add(settings, fmt.Sprint(latest)), false)
		for i := range 20 {
			if want := i <= latest && i > latest-h.Size; h.Contains(settings, fmt.Sprint(i)) != want {
				t.Fatalf("file %d in %v: want %t", i, settings, want)
			}
		}
	}
	const stored = "troupe.applied.ab.00000001.0"
	if settings[stored] == "" {
		t.Errorf("%s is missing from %v", stored, settings)
	}
}
