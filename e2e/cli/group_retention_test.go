package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/explain"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// awaitSampledLags returns the input of a group's metrics on node 1, once three consecutive samples
// that begin after the call have the given number of partitions.
func (s shell) awaitSampledLags(group string, partitions int) (lags []node.PartitionLag) {
	s.t.Helper()
	samples := 0
	polltest.Eventually(s.t, "the samples of "+group, func(ctx context.Context) error {
		all := hooks.Node(s.cluster.Broker(1)).Observe(ctx).Groups
		i := slices.IndexFunc(all, func(g node.GroupStats) bool { return g.Group == group })
		if i >= 0 && len(all[i].Lags) == partitions && !slices.Equal(all[i].Lags, lags) {
			lags = all[i].Lags // Each sample has its own time.
			samples++
		}
		if samples > 3 {
			return nil
		}

		s.cluster.AdvanceTime(10 * time.Second)
		return fmt.Errorf("got %d samples, and then %+v", samples, all)
	})
	return lags
}

// member joins a group with a session that outlasts the test's jumps in time.
func (s shell) member(group string, topics ...string) *kgo.Client {
	return s.client(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topics...), kgo.ClientID(group),
		kgo.DisableAutoCommit(), kgo.SessionTimeout(30*time.Minute))
}

func (s shell) commitAfter(member *kgo.Client, topic string, offset int64) {
	s.t.Helper()
	record := &kgo.Record{Topic: topic, Offset: offset, LeaderEpoch: -1}
	if err := member.CommitRecords(s.t.Context(), record); err != nil {
		s.t.Fatal(err)
	}
}

func TestRetentionOvertakesStoppedGroup(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("orders", 1))}
	explain := guideCommand(t, "Is a consumer losing records?") + " --watch 0s"
	s.checkCommands(
		expect{line: "topic alter orders --set retention.ms=-1 --set retention.bytes=100000 --yes"},
		expect{line: "produce orders first"},
		expect{line: "group reset billing --to 1 --topic orders --yes"},
		expect{line: "produce orders --compression none", in: strings.Repeat(strings.Repeat("x", 1000)+"\n", 89)},
	)
	s.awaitEvent(`group.records_at_risk.*billing.*orders.*retention.bytes`)
	s.awaitOutput(expect{line: explain, out: "% of retention.bytes"})

	s.checkCommands(expect{line: "topic alter orders --set retention.ms=1000 --yes"})
	s.awaitEvent(`group.records_lost.*billing.*orders.*offsets\W+89`)
	s.checkCommands(
		expect{line: "group list --format json", out: `"lag": 0, "lost": 89`},
		expect{line: "group describe billing", out: "DELETED MEMBER orders 0 1 90 0 0 89"},
		expect{line: explain, out: "cause offsets in orders-0 were deleted before the group committed them"},
		expect{line: explain, out: "the log starts 89 offsets after"},
		expect{line: "group reset billing --to start --yes"},
		expect{line: "group list --format json", out: `"lag": 0, "lost": 0`},
	)
	if l := s.awaitSampledLags("billing", 1)[0]; l.Deleted != 0 || l.LastOvertaken.IsZero() {
		t.Errorf("got %+v, want no deleted offsets, and the time that sustains the alert", l)
	}
}

func TestRetentionOvertakesRunningGroup(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("orders", 1))}
	const explain = "explain lag billing --watch 0s"
	s.checkCommands(expect{line: "produce orders", in: strings.Repeat("record\n", 100)})
	member := s.member("billing", "orders")
	pollOne(t, member)
	s.commitAfter(member, "orders", 9)

	s.checkCommands(expect{line: "topic trim orders --to 90 --yes"})
	s.awaitEvent(`group.records_lost.*billing.*orders.*offsets\W+80`)
	if got := s.mustRun("", explain); !contains(got, "the log starts 80 offsets after") || contains(got, "group reset") {
		t.Errorf("got %s, want 80 deleted offsets, and no reset of a running group", got)
	}

	// After a restart, only the consumer's failed fetch remains as evidence.
	member.Close()
	member = s.member("billing", "orders")
	s.commitAfter(member, "orders", pollOne(t, member).Offset)
	s.awaitEvent(`topic.deleted_records_fetched.*orders`)
	s.checkCommands(
		expect{line: "group list --format json", out: `"lost": 0`},
		expect{line: explain, out: "fetched deleted offsets of orders"},
	)
}

func TestRetentionOvertakesShareGroup(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("orders", 2))}
	for _, partition := range []string{"0", "1"} {
		s.checkCommands(expect{line: "produce orders --partition " + partition, in: strings.Repeat("record\n", 30)})
	}
	initShareOffsets(s, "crew", "orders") // only in partition 0

	s.checkCommands(
		expect{line: "topic trim orders --to 20 --yes"},
		expect{line: "group list --format json", out: `"lag": 10, "lost": 20, "offsets_without_commit": 10`},
	)
	s.awaitEvent(`group.records_lost.*crew.*orders.*offsets\W+20`)
}

// Each group imitates the commits of a healthy application, and all of its records are deleted.
func TestHealthyConsumersAreQuiet(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1),
		troupetest.Topic("input", 1), troupetest.Topic("changelog", 1), troupetest.Topic("payments", 1))}
	records := strings.Repeat("record\n", 50)
	s.checkCommands(expect{line: "produce input", in: records}, expect{line: "produce changelog", in: records},
		expect{line: "group reset moved --to start --topic changelog --yes"})

	producer := s.client(kgo.TransactionalID("till"), kgo.DefaultProduceTopic("payments"))
	if err := errors.Join(producer.BeginTransaction(),
		producer.ProduceSync(t.Context(), kgo.StringRecord("a")).FirstErr(),
		producer.EndTransaction(t.Context(), kgo.TryCommit)); err != nil {
		t.Fatal(err)
	}

	groups := []struct {
		name       string
		topics     []string
		processed  int64 // the last offset of the first topic that the group commits, or -1
		partitions int
	}{
		{"pauses", []string{"input", "changelog"}, 49, 2},
		{"never-commits", []string{"input"}, -1, 1},
		{"stops-at-marker", []string{"payments"}, 0, 1},
		{"moved", []string{"input"}, 49, 2},
	}
	for _, g := range groups {
		member := s.member(g.name, g.topics...)
		member.PauseFetchTopics("changelog")
		pollOne(t, member)
		if g.processed >= 0 {
			s.commitAfter(member, g.topics[0], g.processed)
		}
	}

	s.awaitSampledLags("pauses", 2)
	s.awaitOutput(expect{line: "group describe stops-at-marker", out: "payments 0 1 2 0"})
	s.checkCommands(
		expect{line: "topic trim input --to 50 --yes"},
		expect{line: "topic trim payments --to 2 --yes"},
		expect{line: "topic trim changelog --to 50 --yes"},
		expect{line: "produce changelog", in: records},
		expect{line: "group describe stops-at-marker", out: "payments 0 1 2 0 0 1"},
		expect{line: "group describe pauses --format json", out: `"total_lag": 0, "offsets_without_commit": 0`},
		expect{line: "explain lag pauses", out: "50 offsets without a commit, starting at offset 50 of changelog-0"},
	)

	for _, g := range groups {
		for _, l := range s.awaitSampledLags(g.name, g.partitions) {
			hasLag := l.TimeLag > 0 || l.RetentionUsed > 0
			if !l.LastOvertaken.IsZero() || (hasLag && g.name != "moved") {
				t.Errorf("%s: got %+v, want no input for an alert", g.name, l)
			}
		}

		var got explain.Explanation
		err := json.Unmarshal([]byte(s.mustRun("", "explain lag "+g.name+" --watch 0s --format json")), &got)
		if err != nil || slices.ContainsFunc(got.Causes, func(f diagnosis.Finding) bool { return f.Fault }) {
			t.Errorf("%s: got %+v and error %v, want no fault", g.name, got, err)
		}
	}

	log := s.cluster.Log(1)
	if strings.Contains(log, "records_lost") || strings.Contains(log, "deleted_records_fetched") {
		t.Errorf("got an event about deleted records:\n%s", log)
	}
}
