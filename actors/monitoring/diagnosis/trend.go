package diagnosis

import (
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/rate"
	"github.com/troupe-mq/troupe/protocol/shell"
)

// total is the sum of the offsets of several partitions in one sample.
type total struct {
	time                     time.Time
	committed, position, end int64
}

// totals sums the partitions' offsets in each sample that contains all of them.
func totals(samples []Sample, partitions []PartitionOffsets) (all []total) {
	for _, s := range samples {
		t := total{time: s.Time}
		complete := true
		for _, p := range partitions {
			o, ok := s.Offsets[p.TopicPartition]
			complete = complete && ok
			t.committed += o.Committed
			t.position += o.position()
			t.end += o.End
		}
		if complete {
			all = append(all, t)
		}
	}
	return all
}

// commitIndexes returns the indexes of the totals that directly follow a commit.
func commitIndexes(all []total) (indexes []int) {
	for i := 1; i < len(all); i++ {
		if all[i].committed != all[i-1].committed {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// trend holds the rates for some partitions, in offsets per second or rate.Unknown.
type trend struct {
	partitions         []PartitionOffsets
	consumed, produced float64
}

func (t trend) plus(u trend) trend {
	return trend{
		partitions: append(t.partitions, u.partitions...),
		consumed:   rate.Sum(t.consumed, u.consumed),
		produced:   rate.Sum(t.produced, u.produced),
	}
}

// measureTrend compares consumption with production between the first and last observed commits.
// Any other interval would depend on the phase of the commit timer. Each commit occurred at an
// unknown time between two samples, which gives lower and upper bounds for the production.
func measureTrend(samples []Sample, partitions []PartitionOffsets) (Code, trend) {
	all := totals(samples, partitions)
	commits := commitIndexes(all)
	if len(commits) < 2 {
		return Inconclusive, trend{}
	}

	var positions, ends rate.Meter
	for _, sum := range all {
		positions.Observe(sum.time, sum.position)
		ends.Observe(sum.time, sum.end)
	}
	t := trend{partitions: partitions, consumed: positions.PerSecond(), produced: ends.PerSecond()}

	first, last := commits[0], commits[len(commits)-1]
	consumed := all[last].position - all[first].position
	maxProduced := all[last].end - all[first-1].end
	minProduced := all[last-1].end - all[first].end
	switch {
	case consumed <= 0: // the offsets were reset
		return Inconclusive, trend{}
	case consumed > maxProduced:
		return CatchingUp, t
	case consumed < minProduced:
		return SlowConsumers, t
	}
	return SteadyBacklog, t
}

func (g Group) describeTrend(code Code, t trend) (f Finding) {
	switch code {
	case CatchingUp:
		f = note(code, "the group is catching up")
	case SlowConsumers:
		f = fault(code, "consumers are slower than producers")
	case SteadyBacklog:
		f = fault(code, "the group has a backlog that is not measurably shrinking")
	default:
		return g.needsMoreSamples()
	}

	if rate.Sum(t.consumed, t.produced) == rate.Unknown {
		f = f.withEvidence("the rates of %s need more commits or batches", List(t.partitions))
	} else {
		f = f.withEvidence("the group commits %.0f offsets/s and producers write %.0f offsets/s in %s",
			t.consumed, t.produced, List(t.partitions))
	}

	switch {
	case code == CatchingUp:
		var lag int64
		for _, p := range t.partitions {
			lag += p.Lag
		}
		if left := rate.CatchUpTime(lag, t.consumed, t.produced); left != rate.Unknown {
			f = f.withEvidence("estimated catch-up time: %s", left)
		}
		return f
	case g.Members < len(g.Partitions):
		return f.withRemedy("start more consumers: the group has %d for %s",
			g.Members, Count(len(g.Partitions), "partition"))
	}
	return f.withRemedy("increase the throughput of each consumer; every partition already has its own").
		withRemedy("%s   # changes the key-to-partition mapping, and auto.offset.reset=latest "+
			"can skip the first records of the new partitions",
			shell.Command("troupe topic add-partitions", t.partitions[0].Topic, "--to N"))
}
