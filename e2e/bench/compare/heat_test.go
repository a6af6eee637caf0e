package compare

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

func TestSixHeatsHaveAllOrdersOfThree(t *testing.T) {
	seen := map[string]bool{}
	for heat := range 6 {
		o := Order([]string{"A", "B", "C"}, heat)
		seen[strings.Join(o, "")] = true
		if slices.Sort(o); !slices.Equal(o, []string{"A", "B", "C"}) {
			t.Fatalf("heat %d: %v", heat, o)
		}
	}
	if len(seen) != 6 {
		t.Fatalf("orders of six heats: %v", seen)
	}
	if o := Order([]string{"A"}, 3); !slices.Equal(o, []string{"A"}) {
		t.Fatalf("alone: %v", o)
	}
}

// Names of rows are keys of what a file holds, and those of groups say which order is next.
func TestNamesOfRowsAndGroupsAreUnique(t *testing.T) {
	rows, groups := rowNames(allRows()), []string{}
	for _, g := range slices.Concat(groupsOfLoad, []group{groupOfTenThousand}, groupsOfMembers) {
		groups = append(groups, g.name)
	}
	for _, names := range [][]string{rows, groups} {
		if all := slices.Sorted(slices.Values(names)); len(slices.Compact(all)) != len(names) {
			t.Errorf("%v", names)
		}
	}
}

func TestAFileKeepsItsHeats(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kafka.json")
	d := &Duel{}
	if err := d.load(path); err != nil {
		t.Fatalf("no file yet: %v", err)
	}
	d.Heats = append(d.Heats, &Heat{When: time.Unix(1, 0).UTC(), Group: "flood", Turns: []*Turn{{kafkaName, map[string]*measure.Sample{"flood": {Records: 2}}}}}, &Heat{Group: "calm"})
	if err := measure.Save(path, d); err != nil {
		t.Fatal(err)
	}
	again := &Duel{}
	if err := again.load(path); err != nil {
		t.Fatal(err)
	}
	if again.heatsOf("flood") != 1 || again.heatsOf("calm") != 1 || again.Heats[0].Turns[0].Samples["flood"].Records != 2 {
		t.Fatalf("%+v", again)
	}
}

func TestAFileMeasuredInAnotherWayIsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kafka.json")
	if err := os.WriteFile(path, []byte(`{"turns": [{"contestant": "Kafka"}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := new(Duel).load(path); err == nil || !strings.Contains(err.Error(), "begin another file") {
		t.Fatalf("%v", err)
	}
}

// Two or four take turns at going first, too: who goes later finds another disk.
func TestEverybodyGoesFirst(t *testing.T) {
	for n := 2; n <= 5; n++ {
		all, first := make([]int, n), make(map[int]int)
		for i := range all {
			all[i] = i
		}
		for heat := range 2 * n {
			first[Order(all, heat)[0]]++
		}
		for i := range all {
			if first[i] == 0 {
				t.Errorf("of %d the one at %d never goes first in %d heats", n, i, 2*n)
			}
		}
	}
}

// A setup that names no group would leave that group's nodes near, or unconfined, without a word.
func TestSetupsAreOfGroups(t *testing.T) {
	for name := range setups {
		if !slices.ContainsFunc(groupsOfLoad, func(g group) bool { return g.name == name }) {
			t.Errorf("there is no group %q", name)
		}
	}
}

// Earlier heats did not count requests. They must not reach a goal by having taken no time for one.
func TestWhatWasNotMeasuredReachesNoGoal(t *testing.T) {
	uncounted := &measure.Sample{Records: 1, Bytes: 1, Latency: &measure.Latency{}, Nodes: []measure.Usage{{CPU: 1}}}
	d := &Duel{Heats: []*Heat{{Turns: []*Turn{{troupeName, map[string]*measure.Sample{"rate-2000": uncounted}}}}}}
	all := d.compared()
	c := all[slices.IndexFunc(all, func(c *compared) bool { return strings.HasSuffix(c.Title, "for a request") })]
	if shown, verdict := c.show(troupeName), d.verdicts(c, all); shown != "–" || verdict != "" {
		t.Errorf("%s: %s", shown, verdict)
	}
}
