package quota

import (
	"cmp"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Throttle describes a recently throttled entity. Nodes exchange it as JSON.
type Throttle struct {
	Quota  string               `json:"Quota"` // Kafka's name
	Entity metadata.QuotaEntity `json:"Entity"`
	Limit  float64              `json:"Limit"` // per second
	Last   time.Duration        `json:"Last"`  // most recent throttle time
	Total  time.Duration        `json:"Total"` // cumulative throttle time
}

// throttleReportWindow is the time for which an expired throttle is still reported. It bridges the
// gaps between a client's repeated throttles.
const throttleReportWindow = 10 * time.Second

func (m *meter) recordThrottle(now time.Time, wait time.Duration) {
	if wait > 0 {
		m.lastThrottle = wait
		m.throttledUntil = now.Add(wait)
	}
}

// RecentThrottles returns up to n active or recently expired throttles, longest first.
func (mgr *Manager) RecentThrottles(now time.Time, n int) (all []Throttle) {
	for kind := range numKinds {
		mgr.kinds[kind].mu.Lock()
		for e, m := range mgr.kinds[kind].byEntity {
			if m.lastThrottle > 0 && now.Sub(m.throttledUntil) < throttleReportWindow {
				all = append(all, Throttle{
					Quota: kind.String(), Entity: e, Limit: m.rate, Last: m.lastThrottle, Total: m.throttled,
				})
			}
		}
		mgr.kinds[kind].mu.Unlock()
	}

	slices.SortFunc(all, func(a, b Throttle) int {
		return cmp.Or(cmp.Compare(b.Last, a.Last), cmp.Compare(b.Total, a.Total))
	})
	return all[:min(n, len(all))]
}
