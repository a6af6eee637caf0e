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

func TestRunOrderCoversAllPermutations(t *testing.T) {
	seen := map[string]bool{}
	for round := range 6 {
		o := RunOrder([]string{"A", "B", "C"}, round)
		seen[strings.Join(o, "")] = true
		if slices.Sort(o); !slices.Equal(o, []string{"A", "B", "C"}) {
			t.Fatalf("round %d: %v is not a permutation", round, o)
		}
	}
	if len(seen) != 6 {
		t.Fatalf("got orders %v, want all 6", seen)
	}
	if o := RunOrder([]string{"A"}, 3); !slices.Equal(o, []string{"A"}) {
		t.Fatalf("single item: got %v, want [A]", o)
	}
}

// Case names are report keys, and group names determine the next run order.
func TestCaseAndGroupNamesAreUnique(t *testing.T) {
	rows, groups := caseNames(allCases()), []string{}
	for _, g := range slices.Concat(loadGroups, []caseGroup{tenThousandPartitions}, membershipGroups) {
		groups = append(groups, g.name)
	}
	for _, names := range [][]string{rows, groups} {
		if all := slices.Sorted(slices.Values(names)); len(slices.Compact(all)) != len(names) {
			t.Errorf("%v", names)
		}
	}
}

func TestComparisonLoadUpgradesNames(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kafka.json")
	d := &Comparison{}
	if err := d.load(path); err != nil {
		t.Fatalf("load missing file: %v", err)
	}
	d.GroupRuns = append(d.GroupRuns, &GroupRun{
		When:       time.Unix(1, 0).UTC(),
		Group:      "flood",
		SystemRuns: []*SystemRun{{kafkaName, map[string]*measure.Sample{"flood": {Records: 2}}}},
	}, &GroupRun{Group: "rates"})
	if err := measure.Save(path, d); err != nil {
		t.Fatal(err)
	}
	again := &Comparison{}
	if err := again.load(path); err != nil {
		t.Fatal(err)
	}
	if again.runCount("throughput") != 1 || again.runCount("rates") != 1 ||
		again.GroupRuns[0].SystemRuns[0].Samples["throughput"].Records != 2 {
		t.Fatalf("%+v", again)
	}
}

func TestComparisonRejectsIncompatibleFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kafka.json")
	if err := os.WriteFile(path, []byte(`{"turns": [{"contestant": "Kafka"}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := new(Comparison).load(path); err == nil || !strings.Contains(err.Error(), "use a new file") {
		t.Fatalf("%v", err)
	}
}

// Every system must run first at some point, because earlier runs affect disk performance.
func TestRunOrderRotatesFirstItem(t *testing.T) {
	for n := 2; n <= 5; n++ {
		all, first := make([]int, n), make(map[int]int)
		for i := range all {
			all[i] = i
		}
		for round := range 2 * n {
			first[RunOrder(all, round)[0]]++
		}
		for i := range all {
			if first[i] == 0 {
				t.Errorf("%d items: item %d never runs first in %d rounds", n, i, 2*n)
			}
		}
	}
}

// A misspelled group name would silently disable its network delay or memory limit.
func TestSetupsNameExistingGroups(t *testing.T) {
	for name := range setups {
		if !slices.ContainsFunc(loadGroups, func(g caseGroup) bool { return g.name == name }) {
			t.Errorf("setup refers to unknown group %q", name)
		}
	}
}

// Older runs lack request counts. A missing value must not count as zero and meet a goal.
func TestMissingMetricMeetsNoGoal(t *testing.T) {
	uncounted := &measure.Sample{Records: 1, Bytes: 1, Latency: &measure.Latency{}, Nodes: []measure.Usage{{CPU: 1}}}
	d := &Comparison{
		GroupRuns: []*GroupRun{
			{SystemRuns: []*SystemRun{{troupeName, map[string]*measure.Sample{"rate-2000": uncounted}}}},
		},
	}
	all := d.metricResults()
	c := all[slices.IndexFunc(all, func(c *metricResult) bool { return strings.HasSuffix(c.Title, "per request") })]
	if shown, verdict := c.formatValue(troupeName), d.formatGoals(c, all); shown != "–" || verdict != "" {
		t.Errorf("%s: %s", shown, verdict)
	}
}
