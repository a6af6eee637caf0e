package traffic

import (
	"slices"
	"time"
)

// Unknown is a size, rate or duration that has not been measured.
const Unknown = -1

// Disk describes the usage and the growth of one node's disk.
type Disk struct {
	Node      int32 `json:"Node"`
	UsedBytes int64 `json:"UsedBytes"`
	FreeBytes int64 `json:"FreeBytes"` // until the node rejects writes; Unknown without a disk

	// BytesPerSecond is the change of UsedBytes during the last PeriodSeconds. Use Growth to read it.
	BytesPerSecond float64 `json:"BytesPerSecond"`
	PeriodSeconds  int64   `json:"PeriodSeconds,omitempty"` // 0 if the growth is not measured

	// These are always Unknown, because the previous release would display a missing field as 0.
	FullBytes     int64 `json:"FullBytes"`
	FullInSeconds int64 `json:"FullInSeconds"`
}

// Growth returns the change of the used bytes per second, which can be negative, or nil if it is
// unknown.
func (d Disk) Growth() *int64 {
	if d.PeriodSeconds == 0 {
		return nil
	}
	return new(int64(d.BytesPerSecond))
}

// FullIn returns the seconds until the growth has used the free space, or Unknown without growth.
func (d Disk) FullIn() int64 {
	if d.FreeBytes == 0 {
		return 0
	}

	growth := d.Growth()
	if growth == nil || *growth <= 0 || d.FreeBytes == Unknown {
		return Unknown
	}
	return d.FreeBytes / *growth
}

// The growth is measured over an hour, because retention frees space in steps that are minutes
// apart. A node that has just started uses a shorter period.
const minGrowthPeriod, maxGrowthPeriod = time.Minute, time.Hour

// DiskHistory holds the recent usage of a disk. The zero value is empty.
type DiskHistory struct {
	samples []diskSample // oldest first
}

type diskSample struct {
	at   time.Time
	used int64
}

// Observe records the used bytes.
func (h *DiskHistory) Observe(now time.Time, used int64) {
	isOutdated := func(s diskSample) bool { return now.Sub(s.at) > maxGrowthPeriod || s.at.After(now) }
	h.samples = append(slices.DeleteFunc(h.samples, isOutdated), diskSample{at: now, used: used})
}

// Measure compares the current usage with the oldest sample. The caller must set Disk.Node.
func (h *DiskHistory) Measure(now time.Time, used, free int64) Disk {
	d := Disk{UsedBytes: used, FreeBytes: free, FullBytes: Unknown, FullInSeconds: Unknown}
	if len(h.samples) == 0 {
		return d
	}

	first := h.samples[0]
	if period := now.Sub(first.at); period >= minGrowthPeriod {
		d.BytesPerSecond, d.PeriodSeconds = float64(used-first.used)/period.Seconds(), int64(period.Seconds())
	}
	return d
}
