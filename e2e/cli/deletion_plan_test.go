package cli

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Together, the names exceed the size of a table cell.
func TestDeletionPlanListsEveryGroup(t *testing.T) {
	s := startWithAuthorizer(t)
	want := []string{"any that your permissions hide"}
	for i := range 12 {
		name := fmt.Sprint(strings.Repeat("g", 30*i), i)
		polltest.Eventually(t, "the commit", func(ctx context.Context) error {
			return s.cluster.Admin().CommitAllOffsets(ctx, name+"\x1b", ordersAt(1))
		})
		want = append(want, " "+name+`\x1b (1 offset)`)
	}
	s.deny("describe", "--cluster")

	plan := s.mustRun("", "topic delete orders --dry-run")
	for _, text := range want {
		if strings.Count(plan, text) != 1 {
			t.Errorf("want %q once in the plan:\n%s", text, plan)
		}
	}

	plan = s.mustRun("", "topic delete orders --dry-run --format json")
	if strings.Count(plan, "groups and their lag") != 1 {
		t.Errorf("want all groups in one object:\n%s", plan)
	}
}

func TestTotalsNamePartitionsWithoutCommit(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("orders", 3))}
	s.checkCommands(
		expect{line: "produce orders -p 0 a b c"},
		expect{line: "group reset billing --to 1 --topic orders:0 --yes"},
		expect{line: "produce orders -p 1", in: strings.Repeat("x\n", 50)},
		expect{line: "topic trim orders -p 1 --to 10 --yes"},

		expect{line: "group list --format json", out: `"lag": 2, "lost": 0, "offsets_without_commit": 40`},
		expect{line: "group describe billing --format json", out: `"total_lag": 2, "offsets_without_commit": 40`},
		expect{line: "group describe billing", out: "orders 1 - 50 - - -"},
		expect{line: "top -n 1 --interval 200ms --format json", out: `"offsets_without_commit":`},
		expect{line: "topic delete orders --dry-run", out: "billing (2 offsets, and 40 in partitions without a commit)"},
		expect{line: "explain lag billing --watch 0s", out: "this omits 40 offsets in partitions without a commit"},
		expect{line: "explain lag billing --watch 0s", out: "the first records of orders-1 have been deleted"},
	)
	if got := s.awaitSampledLags("billing", 1)[0].Unlisted; got != 1 {
		t.Errorf("got %d partitions without a commit for the metric, want 1", got)
	}
}
