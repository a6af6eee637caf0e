package quota

import (
	"cmp"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Silence is that of an entity which has used more than it may, as observers are told. JSON
// between nodes.
type Silence struct {
	Quota  string               `json:"Quota"` // Kafka's name
	Entity metadata.QuotaEntity `json:"Entity"`
	Limit  float64              `json:"Limit"` // a second
	Last   time.Duration        `json:"Last"`  // how long the last one is, or was
	All    time.Duration        `json:"All"`   // ever
}

// lately is for how long a silence is told after it: who uses too much all the time is silent
// again and again, with pauses.
const lately = 10 * time.Second

func (m *meter) silenced(now time.Time, wait time.Duration) {
	if wait > 0 {
		m.silence, m.until = wait, now.Add(wait)
	}
}

// Silences returns those of now and of the last seconds, the longest first, n at most.
func (k *Keeper) Silences(now time.Time, n int) (all []Silence) {
	for what := range kinds {
		k.kinds[what].mu.Lock()
		for e, m := range k.kinds[what].of {
			if m.silence > 0 && now.Sub(m.until) < lately {
				all = append(all, Silence{what.String(), e, m.rate, m.silence, m.throttled})
			}
		}
		k.kinds[what].mu.Unlock()
	}
	slices.SortFunc(all, func(a, b Silence) int { return cmp.Or(cmp.Compare(b.Last, a.Last), cmp.Compare(b.All, a.All)) })
	return all[:min(n, len(all))]
}
