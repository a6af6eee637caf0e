package registry

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// BenchmarkLoad applies 100,000 versions of 10,000 subjects. Each is an Avro record with 20 fields.
func BenchmarkLoad(b *testing.B) {
	const subjects = 10_000
	fields := make([]string, 20)
	for i := range fields {
		fields[i] = fmt.Sprintf(`{"name":"field_%d","type":"string","default":""}`, i)
	}
	records := make([]Record, 10*subjects)
	for i := range records {
		v := Version{Subject: fmt.Sprintf("topic-%d-value", i%subjects), Number: int32(i/subjects + 1), ID: int32(i + 1)}
		v.Text = fmt.Sprintf(`{"type":"record","name":"R%d","fields":[%s]}`, i, strings.Join(fields, ","))
		v.GUID = v.digest()
		records[i] = v.record()
	}
	before := liveHeapMiB()
	var s *State
	for b.Loop() {
		s = NewState()
		for _, r := range records {
			if err := s.Apply(r); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportMetric(liveHeapMiB()-before, "heap-MiB")
	b.ReportMetric(float64(s.Usage().Total())/(1<<20), "estimated-MiB")
	runtime.KeepAlive(records)
}

func liveHeapMiB() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / (1 << 20)
}
