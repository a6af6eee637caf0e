package apply

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestHistoryRetainsOnlyLatestFile(t *testing.T) {
	h, other := History{Name: "a", LatestOnly: true}, History{Name: "ab"}
	settings := metadata.MergeConfigs(nil, other.Add(nil, "0"), false)
	for latest := range 20 {
		settings = metadata.MergeConfigs(settings, h.Add(settings, fmt.Sprint(latest)), false)
		for i := range 20 {
			if want := i == latest; h.Contains(settings, fmt.Sprint(i)) != want {
				t.Fatalf("file %d in %v: want %t", i, settings, want)
			}
		}
	}
	const stored = "troupe.applied.ab.00000001.0"
	if settings[stored] == "" {
		t.Errorf("%s is missing from %v", stored, settings)
	}
}

func TestHistoryRecognizesReverts(t *testing.T) {
	const one, two = `{"topics":[{"name":"a"}]}`, `{"topics":[{"name":"a"},{"name":"b"}]}`
	parse := func(text string, prune ...string) version {
		v, err := newVersion([]byte(text), prune)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	h := History{Name: "helm"}
	var settings map[string]string
	texts := []string{one + " # revision 0", two + " # revision 0"}
	for i := range 100 { // A revert is recognized however old the file is.
		texts = append(texts, fmt.Sprintf("topics: [{name: t%d}]", i))
	}
	for _, text := range append(texts, two+" # revision 1") {
		settings = metadata.MergeConfigs(settings, h.Add(settings, parse(text).digests()...), false)
	}
	for name, c := range map[string]struct {
		version           version
		unchanged, revert bool
	}{
		"latest":                     {version: parse(two + " # revision 1"), unchanged: true},
		"latest with prune":          {version: parse(two+" # revision 1", "topics")},
		"new resources":              {version: parse("topics: [] # revision 1")},
		"revert":                     {version: parse(one + " # revision 0"), revert: true},
		"revert with prune":          {version: parse(one+" # revision 0", "topics"), revert: true},
		"revert with a used comment": {version: parse(one + " # revision 1"), revert: true},
		"reformatted revert":         {version: parse("# revision 0\ntopics:\n- name: a"), revert: true},
		"confirmed revert":           {version: parse(one + " # revision 2")},
	} {
		unchanged, revert := h.isUnchanged(settings, c.version), h.isUnconfirmedRevert(settings, c.version)
		if unchanged != c.unchanged || revert != c.revert {
			t.Errorf("%s: got unchanged=%t revert=%t, want %t and %t", name, unchanged, revert, c.unchanged, c.revert)
		}
	}
}

func TestStartupHistoriesRetainAllFiles(t *testing.T) {
	const files = 600
	digest := func(i int) string { return fmt.Sprintf("%032x", i) }

	for _, h := range []History{StartupHistory, ManualHistory} {
		var settings map[string]string
		for i := range files {
			settings = metadata.MergeConfigs(settings, h.Add(settings, digest(i)), false)
		}

		for i := range files {
			if !h.Contains(settings, digest(i)) {
				t.Fatalf("%s: file %d of %d is no longer recorded", h.Name, i, files)
			}
		}
		if len(settings) > files/6 {
			t.Errorf("%s: got %d settings, want at most %d", h.Name, len(settings), files/6)
		}
	}
}
