package measure

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
)

// Sample is one run of a measurement.
type Sample struct {
	Records int64    `json:"records"` // acknowledged or received
	Bytes   int64    `json:"bytes"`   // of their values
	Seconds float64  `json:"seconds"` // from the first record to the last answer
	Latency *Latency `json:"latency_ms,omitempty"`
	// Requests are those that carried the records, where they were counted.
	Requests int64 `json:"requests,omitempty"`
	// Figures are what else was measured, by name.
	Figures map[string]float64 `json:"figures,omitempty"`

	// Stolen is the share of the processors' time, 0 to 1, that the host of this virtual machine gave
	// to others meanwhile. Latencies are the host's from a few hundredths on.
	Stolen float64 `json:"stolen,omitempty"`

	Nodes  []Usage          `json:"nodes"`  // by node id
	Client Usage            `json:"client"` // this process
	Stages latency.Snapshot `json:"stages"` // of all nodes together
}

// Latency is the distribution of a run's latencies in ms.
type Latency struct {
	P50  float64 `json:"p50"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p999"`
	Max  float64 `json:"max"`
}

// LatencyOf sorts all.
func LatencyOf(all []time.Duration) *Latency {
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

// CpuPerGiB are the CPU seconds of all nodes for a GiB of values.
func (s *Sample) CpuPerGiB() float64 { return s.cpu() / s.gib() }

// CpuPerRequest are the CPU milliseconds of all nodes for a request; NaN if none were counted.
func (s *Sample) CpuPerRequest() float64 {
	if s.Requests == 0 {
		return math.NaN()
	}
	return 1000 * s.cpu() / float64(s.Requests)
}

// CpuPerRecord are the CPU milliseconds of all nodes for a record.
func (s *Sample) CpuPerRecord() float64 { return 1000 * s.cpu() / float64(s.Records) }

func (s *Sample) cpu() (seconds float64) {
	for _, n := range s.Nodes {
		seconds += n.CPU
	}
	return seconds
}

// clientPerGiB are the CPU seconds of this process for a GiB of values.
func (s *Sample) clientPerGiB() float64 { return s.Client.CPU / s.gib() }

// WrittenPerGiB is how many bytes one node wrote for a byte of values, in the mean.
func (s *Sample) WrittenPerGiB() float64 {
	var written int64
	for _, n := range s.Nodes {
		written += n.Written
	}
	return float64(written) / float64(len(s.Nodes)) / float64(s.Bytes)
}

// Resident is the largest resident memory of a node at the end of the run, in MiB.
func (s *Sample) Resident() float64 {
	var most int64
	for _, n := range s.Nodes {
		most = max(most, n.Resident)
	}
	return float64(most) / MiB
}

// Memory is the largest anonymous memory of a node at the end of the run, in MiB.
func (s *Sample) Memory() float64 {
	var most int64
	for _, n := range s.Nodes {
		most = max(most, n.Anonymous)
	}
	return float64(most) / MiB
}

// String is the run in a line of progress.
func (s *Sample) String() string {
	if s.Records == 0 {
		return fmt.Sprint(s.Figures)
	}
	line := fmt.Sprintf("%.0f records/s, %.1f MiB/s", s.Rate(), s.MiBPerSec())
	if l := s.Latency; l != nil {
		line += fmt.Sprintf(", p50 %.2f p99 %.2f p99.9 %.2f ms", l.P50, l.P99, l.P999)
	}
	line += fmt.Sprintf(", %.1f CPU s/GiB of the nodes", s.CpuPerGiB())
	if s.Stolen >= muchStolen {
		line += fmt.Sprintf("; THE HOST TOOK %.0f %% OF THE PROCESSORS", 100*s.Stolen)
	}
	return line
}
