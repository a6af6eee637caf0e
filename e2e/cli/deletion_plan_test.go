package cli

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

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

// After its consumer has left, only its loss connects a group to a partition without a commit.
func TestDeletionPlanCountsPartitionWithLossButNoCommit(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("orders", 2))}
	s.mustRun("", "produce orders -p 0 a b c")
	s.mustRun("", "group reset billing --to 1 --topic orders:0 --yes")
	consumer := s.client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	consumer.PollFetches(t.Context())

	// The coordinator counts a loss only after it has sampled the assignment.
	var written int
	polltest.Eventually(t, "the loss", func(context.Context) error {
		s.mustRun(strings.Repeat("x\n", 10), "produce orders -p 1")
		written += 10
		s.mustRun("", fmt.Sprintf("topic trim orders -p 1 --to %d --yes", written-5))
		s.cluster.AdvanceTime(10 * time.Second)
		if out := s.mustRun("", "group list --format json"); strings.Contains(out, `"lost": 0`) {
			return fmt.Errorf("got %s", out)
		}
		return nil
	})
	consumer.Close()

	s.checkCommands(
		expect{line: "group list --format json", out: `"lag": 7,`},
		expect{line: "topic delete orders --dry-run", out: "billing (7 offsets)"},
	)
}
