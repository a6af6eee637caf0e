package telemetry

import "github.com/troupe-mq/troupe/actors/mirror"

var mirrorLabels = []string{"mirror"}

var mirrorFamilies = []metricFamily{
	{"troupe.mirror.lag.records", gauge, "{record}", mirrorLabels,
		"Source offsets not yet copied to the mirror partitions that this node leads, as of the latest fetch.",
		func(r *scrapeData, p *pointSet) {
			for _, s := range r.Mirrors {
				if s.LagUnknown == 0 {
					p.addValue(float64(s.Lag), s.Name)
				}
			}
		}},
	{"troupe.mirror.lag", gauge, "s", mirrorLabels,
		"Maximum age of the copied source state among the mirror partitions that this node leads, in seconds. " +
			"It grows while the mirror is paused or the source is unreachable.",
		readPerMirror(func(s mirror.Stats) float64 { return s.LagSeconds })},
	{"troupe.mirror.partitions.stopped", gauge, "{partition}", mirrorLabels,
		"Number of mirror partitions led by this node that require operator action.",
		readPerMirror(func(s mirror.Stats) float64 { return float64(s.Stopped) })},
	{"troupe.mirror.sync.problems", gauge, "{problem}", mirrorLabels,
		"Number of errors in the latest synchronization of topics, offsets and ACLs. Reported by the metadata leader.",
		readPerMirror(func(s mirror.Stats) float64 { return float64(s.SyncProblems) })},
	{"troupe.mirror.copied", counter, "By", mirrorLabels,
		"Total size of the batches that this node copied from the mirror's source, in bytes.",
		readPerMirror(func(s mirror.Stats) float64 { return float64(s.Bytes) })},
}

func readPerMirror(get func(mirror.Stats) float64) func(*scrapeData, *pointSet) {
	return func(r *scrapeData, p *pointSet) {
		for _, s := range r.Mirrors {
			p.addValue(get(s), s.Name)
		}
	}
}
