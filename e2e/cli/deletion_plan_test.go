package cli

import (
	"context"
	"fmt"
	"strings"
	"testing"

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
