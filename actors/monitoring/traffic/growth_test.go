package traffic

import (
	"encoding/json"
	"testing"
	"time"
)

func TestDiskGrowthIsChangeOfUsedBytes(t *testing.T) {
	const hour, free = 3600, 1_000_000
	for name, c := range map[string]struct {
		seconds                int64
		used                   func(second int64) int64
		growth, period, fullIn int64
	}{
		"filling":   {80, func(s int64) int64 { return 5000 + 100*s }, 100, 80, 10_000},
		"idle":      {80, func(int64) int64 { return 5000 }, 0, 80, Unknown},
		"shrinking": {80, func(s int64) int64 { return 5000 - s }, -1, 80, Unknown},
		"retention": {2 * hour, func(s int64) int64 { return 100 * (s % 300) }, 0, hour, Unknown},
		"slowed":    {2 * hour, func(s int64) int64 { return 990*min(s, hour) + 10*s }, 10, hour, 100_000},
		"started":   {50, func(s int64) int64 { return 100 * s }, 0, 0, Unknown},
	} {
		var h DiskHistory
		for second := int64(0); second <= c.seconds; second += 10 {
			h.Observe(time.Unix(second, 0), c.used(second))
		}

		d := h.Measure(time.Unix(c.seconds, 0), c.used(c.seconds), free)
		growth := d.Growth()
		isGrowthRight := (growth == nil && c.period == 0) || (growth != nil && *growth == c.growth)
		if !isGrowthRight || d.PeriodSeconds != c.period || d.FullIn() != c.fullIn {
			t.Errorf("%s: got %+v and full in %d s, want %d bytes/s over %d s and full in %d s",
				name, d, d.FullIn(), c.growth, c.period, c.fullIn)
		}
	}
}

func TestDiskFullInWithoutMeasurement(t *testing.T) {
	for report, want := range map[string]int64{
		`{"FreeBytes":0}`: 0,
		`{"FreeBytes":-1,"BytesPerSecond":5,"PeriodSeconds":60}`: Unknown,
		// The previous release reports a projection.
		`{"FreeBytes":100,"BytesPerSecond":5,"FullInSeconds":9223372036854775807}`: Unknown,
	} {
		var d Disk
		if err := json.Unmarshal([]byte(report), &d); err != nil || d.FullIn() != want {
			t.Errorf("%s: got %d and error %v, want %d", report, d.FullIn(), err, want)
		}
	}
}
