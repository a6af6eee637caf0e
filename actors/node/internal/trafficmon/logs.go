package trafficmon

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/rate"
	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// logRates measures the bytes and offsets that are written to one local replica.
type logRates struct{ bytes, offsets rate.Meter }

// projectionPeriod makes the write rate of a size projection cover the last 30 to 60 minutes.
const projectionPeriod = 30 * time.Minute

// sampleLogs measures the local replicas and drops the removed ones. Unlike the counts of client
// requests, the rates include the writes of mirrors and dead letters. The caller must hold m.turn.
func (m *Monitor) sampleLogs(now time.Time) {
	refs := m.options.Replicas()
	rates := make(map[storage.ReplicaID]*logRates, len(refs))
	for _, ref := range refs {
		// A replica that is catching up writes faster than the producers.
		if m.options.InSync(ref.RaftGroup, ref.Replica) {
			r := cmp.Or(m.rates[ref.Replica], &logRates{bytes: rate.Meter{Period: projectionPeriod}})
			r.bytes.Observe(now, ref.View().Written())
			r.offsets.Observe(now, ref.View().HighWatermark)
			rates[ref.Replica] = r
		}
	}
	m.rates = rates
}

// growthOf returns the size, write rate and limits of a replica of t. The caller must hold m.turn.
func (m *Monitor) growthOf(t *metadata.Topic, ref *replica.Ref) traffic.Growth {
	settings := t.Settings()
	g := traffic.Growth{
		Bytes: ref.Bytes(), BytesPerSecond: traffic.Unknown, RetentionMS: -1, RetentionBytes: -1,
		Compacted: settings.Policy.Compact && !settings.Policy.Delete,
	}

	switch tier := settings.Tier; {
	case tier.Enabled && !tier.CopyDisabled:
		g.RetentionMS, g.RetentionBytes = tier.LocalMS, tier.LocalBytes
	case settings.Policy.Delete:
		g.RetentionMS, g.RetentionBytes = settings.Policy.RetentionMS, settings.Policy.RetentionBytes
	}

	if r := m.rates[ref.Replica]; r != nil {
		g.BytesPerSecond = r.bytes.PerSecond()
	}
	return g
}

// topicUsage returns the local usage of the named topics, and the time since which it is recorded.
// The caller must hold m.turn.
func (m *Monitor) topicUsage(
	image *metadata.Image, names map[traffic.TopicID]string, withSizes bool,
) (all []traffic.NodeTopic, since time.Time) {
	byName := make(map[string]*traffic.NodeTopic, len(names))
	for _, name := range names {
		byName[name] = &traffic.NodeTopic{Topic: name, Rates: map[int32]float64{}}
	}

	activities, since := m.options.Table.Activities()
	for _, a := range activities {
		if usage := byName[names[a.Topic]]; usage != nil {
			usage.LastWrite, usage.LastRead = a.LastWrite, a.LastRead
		}
	}

	for _, ref := range m.options.Replicas() {
		p := image.RaftGroup(ref.RaftGroup)
		if p == nil || byName[p.Topic] == nil {
			continue
		}

		usage := byName[p.Topic]
		if at := m.options.LastGrowth(ref.View()); at.After(usage.LastGrowth) {
			usage.LastGrowth = at
		}
		isLeader := ref.View().Role == replica.Leader
		if r := m.rates[ref.Replica]; r != nil && isLeader && r.offsets.PerSecond() != rate.Unknown {
			usage.Rates[p.Index] = r.offsets.PerSecond()
		}
		if withSizes {
			g := m.growthOf(image.Topics[p.Topic], ref)
			size := traffic.ReplicaSize{Partition: p.Index, Bytes: g.Bytes, FullBytes: g.FullBytes()}
			usage.Replicas = append(usage.Replicas, size)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(byName)) {
		all = append(all, *byName[name])
	}
	return all, since
}

// forecastDisk projects the growth of all local replicas. The caller must hold m.turn.
func (m *Monitor) forecastDisk(image *metadata.Image) *traffic.Disk {
	usage := m.options.Usage()
	disk := &traffic.Disk{Node: int32(m.nodeCtx.ID), UsedBytes: usage.Disk, FreeBytes: traffic.Unknown}
	if usage.Free > 0 {
		disk.FreeBytes = max(usage.Free-m.options.Reserve(), 0)
	}

	refs := m.options.Replicas()
	logs := make([]traffic.Growth, 0, len(refs))
	for _, ref := range refs {
		if p := image.RaftGroup(ref.RaftGroup); p != nil && image.Topics[p.Topic] != nil {
			logs = append(logs, m.growthOf(image.Topics[p.Topic], ref))
		}
	}
	disk.Forecast(logs)
	return disk
}
