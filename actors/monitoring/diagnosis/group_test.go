package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/protocol/lag"
)

// workload returns a partition's state, given the current time and the last commit time in milliseconds.
type workload func(now, commit int64) PartitionOffsets

// offsets returns the offsets of a partition whose records were not read.
func offsets(committed, start, stable, end int64) Offsets {
	p := lag.Partition{Committed: committed, Start: start, End: end}
	return Offsets{committed, start, stable, end, p.OffsetLag()}
}

// consuming produces one record per millisecond and consumes the given percentage of that rate.
func consuming(backlog, percent int64) workload {
	return func(now, commit int64) PartitionOffsets {
		end := backlog + now
		return PartitionOffsets{Offsets: offsets(commit*percent/100, 0, end, end), HasRecord: true}
	}
}

func constant(p PartitionOffsets) workload { return func(int64, int64) PartitionOffsets { return p } }

// observe advances g to the given time. Each partition has its own member, which commits every 5 s.
func observe(g *Group, now int64, workloads ...workload) {
	if !g.Time.IsZero() {
		g.History = append(g.History, g.Sample())
	}
	g.Time, g.Partitions = time.UnixMilli(now), nil
	for i, w := range workloads {
		p := w(now, now-now%5000)
		if p.Partition = int32(i); g.Members > 0 && p.Topic != "unsubscribed" {
			p.Member = fmt.Sprint("member-", i)
		}
		g.Partitions = append(g.Partitions, p)
	}
}

// The diagnosis must not depend on the phase of the commit timer or on the sampling interval.
func TestDiagnoseGroup(t *testing.T) {
	healthy, hung, slow := consuming(0, 100), consuming(0, 0), consuming(0, 20)
	idle := func(o Offsets) workload { return constant(PartitionOffsets{Offsets: o}) }
	for name, tc := range map[string]struct {
		state     string
		workloads []workload
		want      []Code
	}{
		"no lag":            {"", []workload{idle(offsets(5, 0, 5, 5))}, nil},
		"healthy":           {"", []workload{healthy}, []Code{KeepingUp}},
		"manual assignment": {"Empty", []workload{healthy}, []Code{KeepingUp}},
		"slow":              {"", []workload{slow}, []Code{SlowConsumers}},
		"steady backlog":    {"", []workload{consuming(1e6, 100)}, []Code{SteadyBacklog}},
		"catching up":       {"", []workload{consuming(1e6, 300)}, []Code{CatchingUp}},
		"hung":              {"", []workload{hung}, []Code{NotCommitting}},
		"mixed members":     {"", []workload{healthy, hung, slow}, []Code{NotCommitting, SlowConsumers}},
		"no consumers":      {"Empty", []workload{hung}, []Code{NoConsumers}},
		"rebalancing":       {"PreparingRebalance", []workload{hung}, []Code{Rebalancing}},
		"records deleted": {
			"Empty",
			[]workload{constant(PartitionOffsets{Offsets: offsets(1, 50, 90, 90), Retention: Retention{Deleted: 49}})},
			[]Code{RecordsDeleted, NoConsumers},
		},
		"beyond the end":           {"", []workload{idle(offsets(91, 0, 90, 90))}, []Code{CommitBeyondEnd}},
		"blocked":                  {"", []workload{idle(offsets(5, 0, 5, 90))}, []Code{OpenTransaction}},
		"blocked without a commit": {"", []workload{idle(offsets(-1, 0, 0, 90)), healthy}, []Code{OpenTransaction}},
		"blocked and slow": {
			"", []workload{idle(offsets(5, 0, 6, 90)), slow}, []Code{OpenTransaction, SlowConsumers},
		},
		"hung before a transaction": {"", []workload{idle(offsets(5, 0, 80, 90))}, []Code{NotCommitting}},
		"read_uncommitted":          {"", []workload{idle(offsets(90, 0, 5, 90))}, nil},
		"trailing marker":           {"", []workload{idle(offsets(5, 0, 6, 6))}, []Code{Inconclusive}},
		"started at the end":        {"", []workload{idle(offsets(-1, 0, 90, 90))}, []Code{Inconclusive}},
		"unknown offsets":           {"", []workload{idle(offsets(5, -1, -1, -1))}, []Code{Inconclusive}},
		"leaderless":                {"", []workload{constant(PartitionOffsets{Leaderless: true})}, []Code{NoLeader}},
		"never committed": {"", []workload{func(now, _ int64) PartitionOffsets {
			return PartitionOffsets{Offsets: offsets(-1, 0, now, now)}
		}}, []Code{NotCommitting}},
		"short transactions": {"", []workload{func(now, commit int64) PartitionOffsets {
			return PartitionOffsets{Offsets: offsets(commit, 0, commit, now), Transaction: &Transaction{}}
		}}, []Code{KeepingUp}},
		"long aborted transaction": {"", []workload{constant(PartitionOffsets{
			Offsets: offsets(5, 0, 900, 900), Drained: true,
		})}, nil},
		"unassigned": {"", []workload{constant(PartitionOffsets{
			TopicPartition: TopicPartition{Topic: "unsubscribed"}, Offsets: offsets(1, 0, 90, 90),
		})}, []Code{Unassigned}},
	} {
		t.Run(name, func(t *testing.T) {
			for _, interval := range []int64{1000, 5000} {
				for start := int64(60_100); start < 65_000; start += 250 {
					g := Group{State: cmp.Or(tc.state, "Stable")}
					if g.State != "Empty" {
						g.Members = len(tc.workloads)
					}
					var findings []Finding
					for now, final := start, false; !final && now <= start+20_000; now += interval {
						observe(&g, now, tc.workloads...)
						findings, final = g.Diagnose()
					}
					checkFindings(t, findings, tc.want...)
				}
			}
		})
	}
}

// Console samples are irregular, because they depend on page loads.
func TestDiagnoseHealthyGroupWithIrregularSamples(t *testing.T) {
	for first := int64(100); first < 30_000; first += 700 {
		for second := int64(100); second < 30_000; second += 700 {
			g := Group{State: "Stable", Members: 1}
			for _, now := range []int64{61_000, 61_000 + first, 61_000 + first + second} {
				observe(&g, now, consuming(0, 100))
				if findings, _ := g.Diagnose(); len(findings) > 0 && findings[0].Fault {
					t.Fatalf("intervals of %d and %d ms: %+v", first, second, findings)
				}
			}
		}
	}
}

func TestFirstSampleClaimsNothingAboutCommits(t *testing.T) {
	g := Group{State: "Empty", Partitions: []PartitionOffsets{{Offsets: Offsets{Stable: 9, End: 9, Lag: 9}}}}

	all, _ := g.Diagnose()
	if len(all) != 1 || !slices.Equal(all[0].Evidence, []string{"the group is Empty"}) {
		t.Errorf("got %+v, want only the state as evidence", all)
	}
}

// A consumer that crashes on a record blocks rebalances or leaves the group between restarts.
func TestDiagnoseCrashLoopNamesOffset(t *testing.T) {
	poisoned := constant(PartitionOffsets{
		TopicPartition: TopicPartition{Topic: "orders"}, Offsets: offsets(42, 0, 45, 45), HasRecord: true,
	})
	for name, states := range map[string][]string{
		"dead members":  {"PreparingRebalance"},
		"clean exits":   {"Empty", "Stable", "Empty"},
		"ends in joins": {"Stable", "Stable", "CompletingRebalance"},
	} {
		g := Group{Name: "billing"}
		for second := range 21 {
			g.State, g.Members = states[second%len(states)], 1
			if g.State == "Empty" {
				g.Members = 0
			}
			observe(&g, int64(60+second)*1000, poisoned)
		}

		findings, final := g.Diagnose()
		text := fmt.Sprint(findings)
		if !final || !strings.Contains(text, "offset 42 of orders-0") ||
			!strings.Contains(text, "troupe group skip billing --topic=orders --partition 0 --offset 42") {
			t.Errorf("%s: got %s (final: %t), want the offset and the command that skips it", name, text, final)
		}
	}
}
