package measure

import (
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
)

// Sample is one run of a measurement.
type Sample struct {
	Records int64    `json:"records"` // acknowledged or received
	Bytes   int64    `json:"bytes"`   // total value size
	Seconds float64  `json:"seconds"` // from the first record to the last response
	Latency *Latency `json:"latency_ms,omitempty"`
	// Requests is the number of Produce requests, or 0 if not counted.
	Requests int64 `json:"requests,omitempty"`
	// Metrics holds workload-specific values by name.
	Metrics map[string]float64 `json:"figures,omitempty"`

	// Stolen is the CPU steal fraction, from 0 to 1. A few percent is enough to dominate latencies.
	Stolen float64 `json:"stolen,omitempty"`

	Nodes  []Usage          `json:"nodes"`  // by node id
	Client Usage            `json:"client"` // this process
	Stages latency.Snapshot `json:"stages"` // aggregated across nodes
}

// Latency is the distribution of a run's latencies in ms.
type Latency struct {
	P50  float64 `json:"p50"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p999"`
	Max  float64 `json:"max"`
}

// SummarizeLatencies returns the percentiles of all, which it sorts in place.
func SummarizeLatencies(all []time.Duration) *Latency {
	if len(all) == 0 {
		return &Latency{}
	}
	slices.Sort(all)
	at := func(q float64) float64 {
		return ms(all[min(int(q*float64(len(all))), len(all)-1)])
	}
	return &Latency{P50: at(0.5), P99: at(0.99), P999: at(0.999), Max: ms(all[len(all)-1])}
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

const (
	MiB = 1 << 20
	GiB = 1 << 30
)

func (s *Sample) Rate() float64      { return float64(s.Records) / s.Seconds }
func (s *Sample) MiBPerSec() float64 { return float64(s.Bytes) / MiB / s.Seconds }
func (s *Sample) gib() float64       { return float64(s.Bytes) / GiB }

// CPUPerGiB returns total node CPU seconds per GiB of values.
func (s *Sample) CPUPerGiB() float64 { return s.cpu() / s.gib() }

func (s *Sample) cpu() (seconds float64) {
	for _, n := range s.Nodes {
		seconds += n.CPU
	}
	return seconds
}

// clientPerGiB returns client CPU seconds per GiB of values.
func (s *Sample) clientPerGiB() float64 { return s.Client.CPU / s.gib() }

// WriteAmplification returns the mean bytes written per node for each value byte.
func (s *Sample) WriteAmplification() float64 {
	var written int64
	for _, n := range s.Nodes {
		written += n.Written
	}
	return float64(written) / float64(len(s.Nodes)) / float64(s.Bytes)
}

// MaxAnonymousMiB returns the highest node anonymous memory at the end of the run.
func (s *Sample) MaxAnonymousMiB() float64 {
	var maxBytes int64
	for _, n := range s.Nodes {
		maxBytes = max(maxBytes, n.Anonymous)
	}
	return float64(maxBytes) / MiB
}

// String returns a one-line summary for progress output.
func (s *Sample) String() string {
	if s.Records == 0 {
		return fmt.Sprint(s.Metrics)
	}
	line := fmt.Sprintf("%.0f records/s, %.1f MiB/s", s.Rate(), s.MiBPerSec())
	if l := s.Latency; l != nil {
		line += fmt.Sprintf(", p50 %.2f p99 %.2f p99.9 %.2f ms", l.P50, l.P99, l.P999)
	}
	line += fmt.Sprintf(", node CPU %.1f s/GiB", s.CPUPerGiB())
	if s.Stolen >= stealWarningThreshold {
		line += fmt.Sprintf("; WARNING: CPU steal %.0f %%", 100*s.Stolen)
	}
	return line
}
