package poolmon

import (
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// SampleInterval is the interval at which the node calls Monitor.Sample.
const SampleInterval = 5 * time.Second

// A pool is nearly full after minHighSamples consecutive samples of at least warnRatio, which excludes bursts. It
// remains so until it falls below clearRatio.
const (
	warnRatio      = 0.8
	clearRatio     = 0.75
	minHighSamples = 3
	// refreshInterval is the interval at which the largest user is determined and logged again.
	refreshInterval = 10 * time.Minute
)

// Pool is one sample of a pool.
type Pool struct {
	fairshare.Level
	// FindObject, if set, computes Level.Object. It is called only for a nearly full pool, and may block briefly.
	FindObject func() string
}

// Status is the monitored state of a pool.
type Status struct {
	Pool        string
	Ratio       float64 // used fraction of the capacity
	LargestUser string  // empty unless the pool is nearly full
}

// IsNearlyFull reports whether operators must be warned.
func (s Status) IsNearlyFull() bool { return s.LargestUser != "" }

// String describes a nearly full pool.
func (s Status) String() string {
	return fmt.Sprintf("pool %s is %.0f%% full; largest user: %s", s.Pool, 100*s.Ratio, s.LargestUser)
}

// Monitor tracks the pools of one node.
type Monitor struct {
	Log        *slog.Logger
	Measure    func() []Pool
	TenantName func(fairshare.ID) string

	warnings map[string]warning // by pool; owned by Sample
	latest   atomic.Pointer[[]Status]
}

type warning struct {
	highSamples int
	largestUser string
	logged      time.Time
}

// Statuses returns the result of the latest sample. It is safe for concurrent use. m may be nil.
func (m *Monitor) Statuses() []Status {
	if m == nil || m.latest.Load() == nil {
		return nil
	}
	return *m.latest.Load()
}

// Sample measures all pools and logs changes. Calls must not be concurrent.
func (m *Monitor) Sample(now time.Time) {
	var all []Status
	warnings := make(map[string]warning)
	for _, p := range m.Measure() {
		w := m.advance(m.warnings[p.Pool], p, now)
		warnings[p.Pool] = w
		all = append(all, Status{Pool: p.Pool, Ratio: p.Ratio(), LargestUser: w.largestUser})
	}

	m.warnings = warnings
	m.latest.Store(&all)
}

// advance returns the state of a pool's warning after a sample.
func (m *Monitor) advance(w warning, p Pool, now time.Time) warning {
	switch active := w.highSamples >= minHighSamples; {
	case active && p.Ratio() < clearRatio:
		m.Log.Info("resource pool is no longer nearly full", "event", "pool.recovered", "pool", p.Pool)
		return warning{}
	case !active && p.Ratio() < warnRatio:
		return warning{}
	}

	w.highSamples++
	if w.highSamples >= minHighSamples && now.Sub(w.logged).Abs() >= refreshInterval {
		w.largestUser = m.describeLargestUser(p)
		w.logged = now
		m.Log.Warn("resource pool is nearly full", "event", "pool.nearly_full", "pool", p.Pool,
			"used", p.Used, "capacity", p.Capacity, "largest_user", w.largestUser)
	}
	return w
}

// describeLargestUser names the largest tenant and the largest object, which can belong to another tenant.
func (m *Monitor) describeLargestUser(p Pool) string {
	var names []string
	if p.TenantUsed > 0 {
		names = append(names, m.TenantName(p.Tenant))
	}

	if p.FindObject != nil {
		p.Object = p.FindObject()
	}
	if p.Object != "" {
		names = append(names, p.Object)
	}

	if names == nil {
		return "unknown"
	}
	return strings.Join(names, ", ")
}
