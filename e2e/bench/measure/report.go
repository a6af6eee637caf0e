package measure

import (
	"cmp"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
)

// Report holds all results and the environment that produced them.
type Report struct {
	When     time.Time        `json:"when"`
	Machine  Machine          `json:"machine"`
	Versions Versions         `json:"versions"`
	Settings Settings         `json:"settings"`
	Raw      HardwareBaseline `json:"raw"`
	Results  []*Result        `json:"results"`
}

// Settings records the benchmark and cluster configuration.
type Settings struct {
	Options
	Nodes       int    `json:"nodes"`
	Replication int    `json:"replication_factor"`
	Acks        string `json:"acks"`
	Sync        string `json:"sync"`
	Compression string `json:"compression"`
}

func newReport(o *Options) (*Report, error) {
	r := &Report{When: time.Now().UTC(), Settings: Settings{
		Options: *o, Nodes: 3, Replication: 3, Acks: "all, idempotent", Compression: cmp.Or(o.Codec, "none"),
		Sync: "before every acknowledgement, on a majority of the replicas",
	}}
	var err error
	r.Machine = DescribeMachine(o.Dir)
	r.Versions, err = ReadVersions(o.Binary)
	return r, err
}

// Result holds a workload's samples and their medians.
type Result struct {
	Name   string           `json:"name"`
	Median Summary          `json:"median"`
	Stages latency.Snapshot `json:"-"` // aggregated over all runs
	Runs   []*Sample        `json:"runs"`
}

// Summary holds the metrics in the result table.
type Summary struct {
	RecordsPerSecond float64  `json:"records_per_second"`
	MiBPerSecond     float64  `json:"mib_per_second"`
	Latency          *Latency `json:"latency_ms,omitempty"`
	NodeCPUPerGiB    float64  `json:"node_cpu_seconds_per_gib"`   // total across nodes
	ClientCPUPerGiB  float64  `json:"client_cpu_seconds_per_gib"` // benchmark process
	WrittenPerByte   float64  `json:"written_per_byte"`           // mean write amplification per node
	MemoryMiB        float64  `json:"anonymous_memory_mib"`       // maximum across nodes
}

func (r *Result) summarize() {
	m := func(f func(*Sample) float64) float64 { return Median(r.Runs, f) }
	r.Median = Summary{
		RecordsPerSecond: m((*Sample).Rate),
		MiBPerSecond:     m((*Sample).MiBPerSec),
		NodeCPUPerGiB:    m((*Sample).CPUPerGiB),
		ClientCPUPerGiB:  m((*Sample).clientPerGiB),
		WrittenPerByte:   m((*Sample).WriteAmplification),
		MemoryMiB:        m((*Sample).MaxAnonymousMiB),
	}
	if r.Runs[0].Latency != nil {
		r.Median.Latency = &Latency{
			P50:  m(func(s *Sample) float64 { return s.Latency.P50 }),
			P99:  m(func(s *Sample) float64 { return s.Latency.P99 }),
			P999: m(func(s *Sample) float64 { return s.Latency.P999 }),
			Max:  m(func(s *Sample) float64 { return s.Latency.Max }),
		}
	}
	r.Stages = latency.Snapshot{}
	for _, s := range r.Runs {
		r.Stages = r.Stages.Plus(s.Stages)
	}
}

// Median returns the median of f over runs, which must not be empty.
func Median[Run any](runs []Run, f func(Run) float64) float64 {
	values := make([]float64, len(runs))
	for i, s := range runs {
		values[i] = f(s)
	}
	slices.Sort(values)
	n := len(values)
	return (values[(n-1)/2] + values[n/2]) / 2
}
