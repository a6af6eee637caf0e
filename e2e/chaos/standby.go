//go:build linux

package chaos

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const mirrorName = "chaos"

// maxViolations limits the output for one copy.
const maxViolations = 20

// runCommand runs a troupe command against a cluster's first node. It repeats the command, because
// leaders can still move after the faults.
func (r *Run) runCommand(c *cluster.Cluster, args ...string) (out string) {
	r.t.Helper()
	polltest.Within(r.t, r.Cluster.Timeout(checkTimeout), "run a command", func(ctx context.Context) (err error) {
		if out, err = c.Node(1).RunAdminCommand(ctx, args...); err != nil {
			r.t.Logf("  %v", err)
		}
		return err
	})
	return out
}

func (r *Run) sourceFlag() string {
	return "--source-opt=brokers=" + strings.Join(r.Cluster.Seeds(), ",")
}

// startCopies creates the episode's mirror and waits for the first backup of its topics.
func (r *Run) startCopies() {
	r.t.Helper()
	r.runCommand(r.standby, "mirror", "create", mirrorName, r.sourceFlag(), "--sync-interval=500ms")
	r.faultTimes = nil
	r.awaitPoint()
}

func (r *Run) applyStandbyKill(f *Fault, w faultPhase) {
	r.t.Helper()
	for _, id := range f.Nodes {
		if n := r.standby.Node(int32(id)); w == phaseBegin {
			n.Kill()
		} else {
			r.switchBuild(r.standby, n)
			n.Start()
		}
	}
}

// verifyCopies promotes the mirror, and then restores backups on the standby. The workload must
// have stopped. final contains the records of its non-transactional topics.
func (r *Run) verifyCopies(l *workload, final []history.ConsumedRecord) {
	r.t.Helper()

	final = append(final, load.ReadAll(r.t, r.Cluster, l.copies, kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	points := r.awaitPoint()
	now := time.Now()

	r.standby.WaitReady()
	r.runCommand(r.standby, "mirror", "promote", mirrorName, "--yes", "--quiet-period=500ms")
	r.runCommand(r.standby, "mirror", "verify", mirrorName, r.sourceFlag(), "-b", r.standby.Node(1).Addr())
	r.runCommand(r.standby, "mirror", "delete", mirrorName, "--yes")
	r.checkStandby("promoted mirror", l, l.expectedCopy(now, now, nil), final)

	for _, i := range selectPoints(points, r.faultTimes) {
		p := points[i]
		omitted := r.restorePoint(p)
		// A backup begins after the preceding point. Point times are truncated to milliseconds.
		since := time.UnixMilli(points[i-1].TimeMS)
		until := time.UnixMilli(p.TimeMS + 1)
		want := l.expectedCopy(since, until, omitted)
		r.checkStandby("restored point "+p.ID, l, want, final)
	}
}

// expectedCopy describes a copy of the workload's topics and groups, without their content.
func (l *workload) expectedCopy(since, until time.Time, omitted []string) history.Copy {
	c := history.Copy{Since: since, Until: until, Offsets: make(map[history.GroupPartition]int64)}

	for _, topic := range append(l.topics, l.copies) {
		if !slices.Contains(omitted, topic) {
			c.Topics = append(c.Topics, topic)
		}
	}

	addOffset := func(group, topic string, index int32) {
		if !slices.Contains(omitted, topic) && !slices.Contains(omitted, "__consumer_offsets") {
			key := history.GroupPartition{Group: group, Partition: history.Partition{Topic: topic, Index: index}}
			c.Offsets[key] = 0
		}
	}
	for i := range int32(loadPartitions) {
		addOffset(l.groupID, l.topics[0], i)
	}
	for i := range copierCount {
		addOffset(l.copiers.Name(i), l.topics[3], 0)
	}
	return c
}

// checkStandby reads a copy from the standby, checks it against the history and deletes it.
func (r *Run) checkStandby(name string, l *workload, c history.Copy, final []history.ConsumedRecord) {
	r.t.Helper()

	for _, topic := range c.Topics {
		r.standby.WaitLeaders(topic)
		c.Records = append(c.Records,
			load.ReadAll(r.t, r.standby, topic, kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	}

	for key := range c.Offsets {
		polltest.Within(r.t, r.Cluster.Timeout(checkTimeout), "fetch the offsets of "+key.Group,
			func(ctx context.Context) error {
				all, err := r.standby.Admin().FetchOffsets(ctx, key.Group)
				o, _ := all.Lookup(key.Partition.Topic, key.Partition.Index)
				c.Offsets[key] = max(o.At, 0)
				return errors.Join(err, all.Error())
			})
	}

	violations := history.CheckCopy(c, r.rec.History(), l.copiers.Stop(), final)
	for _, v := range violations[:min(len(violations), maxViolations)] {
		r.t.Error(v)
	}
	if len(violations) > 0 {
		r.t.Fatalf("%s has %d violations", name, len(violations))
	}

	r.t.Logf("%s: %d topics, %d of %d records, %d group offsets",
		name, len(c.Topics), len(c.Records), len(final), len(c.Offsets))

	r.standby.Verify()

	ctx, cancel := context.WithTimeout(context.Background(), r.Cluster.Timeout(recoveryTimeout))
	defer cancel()
	deleted, err := r.standby.Admin().DeleteTopics(ctx, c.Topics...)
	r.must("delete the topics of the "+name, errors.Join(err, deleted.Error()))
}
