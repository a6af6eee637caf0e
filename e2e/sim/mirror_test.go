package sim

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	mirroredTopic   = "mirrored"
	mirroredRecords = 150
	recordInterval  = 100 * time.Millisecond
	sourceLatency   = 5 * time.Millisecond
)

// simulatedSource is a cluster without groups or ACLs. Its only partition receives a record every
// recordInterval, until it has mirroredRecords.
type simulatedSource struct {
	source.Remote // The mirror must not call the other methods.
	runtime       world.Runtime
	world         *world.World
}

func sourceBatch(offset int64) batch.Batch {
	b := batch.Build([]batch.Record{{Value: fmt.Append(nil, offset), Timestamp: world.Instant(0).Time().UnixMilli()}})
	b.SetBaseOffset(offset)
	return b
}

func (s simulatedSource) Layout(ctx context.Context, _ []string) (source.Layout, error) {
	s.runtime.Wait(sourceLatency, ctx.Done())
	p := source.Partition{Key: source.Key{Topic: mirroredTopic}, Address: "source:9092", Epoch: -1}
	return source.Layout{
		ClusterID: "source", Topics: map[string]source.Topic{p.Topic: {Partitions: []source.Partition{p}}},
	}, ctx.Err()
}

func (s simulatedSource) Fetch(ctx context.Context, at []source.Position, _ source.FetchOptions) []source.Fetched {
	end := min(mirroredRecords, int64(time.Duration(s.world.Now)/recordInterval))
	f := source.Fetched{Next: at[0].Offset, HighWatermark: end}
	for ; f.Next < end; f.Next++ {
		f.Batches = append(f.Batches, sourceBatch(f.Next)...)
	}
	s.runtime.Wait(sourceLatency, ctx.Done())
	return []source.Fetched{f}
}

func (simulatedSource) Settings(context.Context, []string) map[string]source.Settings { return nil }

func (simulatedSource) EpochEnds(context.Context, []source.Partition, map[source.Key]int32) source.Offsets {
	return nil
}

func (simulatedSource) Close() {}

// The leader of a mirror partition crashes during the copy. Its successor continues, so that every
// replica has each source record once.
func TestMirrorContinuesAfterLeaderChange(t *testing.T) {
	script := func(w *simulation) []Fault {
		w.MirrorSource = func(r world.Runtime, _ source.DialOptions) source.Remote {
			return simulatedSource{runtime: r, world: w.World}
		}
		for _, id := range w.NodeIDs {
			w.Start(w.Machines[id])
		}
		w.Run(world.Instant(5 * time.Second))
		p := w.Machines[0].Process
		p.After(0, func() {
			world.Runtime{Process: p}.Go(func() {
				d := mirror.Definition{Source: &metadata.MirrorSource{}, Options: &metadata.MirrorOptions{Topics: ".*"}}
				if err := p.Node.Mirrors().Create(background, "m", d); err != nil {
					t.Error(err)
				}
			})
		})
		w.Run(world.Instant(8 * time.Second))
		crashed := crashMirrorLeader(t, w)
		w.Run(world.Instant(20 * time.Second))
		checkMirroredRecords(t, w)
		w.Start(crashed)
		w.Run(world.Instant(25 * time.Second))
		checkMirroredRecords(t, w)
		return nil
	}
	o := world.Options{Seed: 1, Scenario: "basic", Nodes: 3}
	r := run(o, script)
	for _, v := range r.Violations {
		t.Error(v)
	}
	if run(o, script).Hash != r.Hash {
		t.Error("mirroring is not deterministic")
	}
}

func mirroredView(t *testing.T, m *world.Machine) *replica.View {
	t.Helper()
	p := m.Process.Node.Image().Partition(mirroredTopic, 0)
	if p == nil || m.Process.Node.Replica(p.RaftGroup) == nil {
		t.Fatalf("%s has no replica of the mirror topic", m.Name())
	}
	return m.Process.Node.Replica(p.RaftGroup).View()
}

func crashMirrorLeader(t *testing.T, w *simulation) *world.Machine {
	t.Helper()
	for _, m := range w.RunningMachines() {
		if v := mirroredView(t, m); v.Role == replica.Leader && v.HighWatermark > 0 {
			w.Crash(m, world.KeepUnsyncedPrefix, "mirror leader crashed")
			return m
		}
	}
	t.Fatalf("no leader has copied a record; violations: %v", w.Violations)
	return nil
}

func checkMirroredRecords(t *testing.T, w *simulation) {
	t.Helper()
	for _, m := range w.RunningMachines() {
		v, next := mirroredView(t, m), int64(0)
		err := v.ScanRange(0, v.HighWatermark, func(b batch.Batch) error {
			if b.BaseOffset() != next || !bytes.Equal(b.Payload(), sourceBatch(next).Payload()) {
				return fmt.Errorf("offset %d differs from the source", next)
			}
			next++
			return nil
		})
		if err != nil || next != mirroredRecords {
			t.Errorf("%s has %d of %d records: %v", m.Name(), next, mirroredRecords, err)
		}
	}
}
