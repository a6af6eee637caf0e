package traffic

import (
	"cmp"
	"math"
	"slices"
)

// Special values of sizes and durations.
const (
	Unknown   = -1
	Unlimited = math.MaxInt64
)

// Growth describes the size of a replica's local log.
type Growth struct {
	Bytes          int64
	BytesPerSecond float64 // write rate, or Unknown
	// The limits of the local log. A negative value means no limit.
	RetentionMS, RetentionBytes int64
	// Compacted is set if only compaction deletes records. The size then depends on the number of
	// keys instead of the write rate, and is assumed to be constant.
	Compacted bool
}

// FullBytes returns the size at full retention if the write rate continues, Unknown or Unlimited.
// It is at least the current size.
func (g Growth) FullBytes() int64 {
	if g.Compacted || g.BytesPerSecond == 0 {
		return g.Bytes
	}
	if g.BytesPerSecond < 0 {
		return Unknown
	}

	full := int64(Unlimited)
	if byTime := g.BytesPerSecond * float64(g.RetentionMS) / 1000; g.RetentionMS >= 0 && byTime < Unlimited {
		full = int64(byTime)
	}
	if g.RetentionBytes >= 0 {
		full = min(full, g.RetentionBytes)
	}
	return max(full, g.Bytes)
}

// addSizes adds two sizes, each of which can be Unknown or Unlimited.
func addSizes(a, b int64) int64 {
	switch {
	case a == Unlimited || b == Unlimited:
		return Unlimited
	case a == Unknown || b == Unknown:
		return Unknown
	}
	return a + min(b, Unlimited-a)
}

// Disk is the forecast for one node's disk.
type Disk struct {
	Node      int32 `json:"Node"`
	UsedBytes int64 `json:"UsedBytes"`
	FreeBytes int64 `json:"FreeBytes"` // until the node rejects writes; Unknown without a disk
	// BytesPerSecond is the write rate of the logs that have not reached their full size.
	BytesPerSecond float64 `json:"BytesPerSecond"`
	FullBytes      int64   `json:"FullBytes"`     // UsedBytes at full retention, Unknown or Unlimited
	FullInSeconds  int64   `json:"FullInSeconds"` // Unknown, or Unlimited if the disk never fills
}

// Forecast sets the rate and the projections of d from the node's logs. Each log grows at its write
// rate until it has its full size. Logs without a rate are omitted, unless no log has one.
func (d *Disk) Forecast(logs []Growth) {
	type growingLog struct{ rate, seconds float64 }
	var growing []growingLog
	measured, unmeasured := 0, 0

	d.FullBytes = d.UsedBytes
	for _, g := range logs {
		if g.BytesPerSecond < 0 {
			unmeasured++
			continue
		}

		measured++
		switch full := g.FullBytes(); {
		case full == Unlimited:
			growing = append(growing, growingLog{rate: g.BytesPerSecond, seconds: math.Inf(1)})
			d.FullBytes = Unlimited
		case full > g.Bytes:
			growing = append(growing, growingLog{g.BytesPerSecond, float64(full-g.Bytes) / g.BytesPerSecond})
			d.FullBytes = addSizes(d.FullBytes, full-g.Bytes)
		}
	}

	// Adding the longest-growing logs first gives the rate of each phase without cancellation errors.
	slices.SortFunc(growing, func(a, b growingLog) int { return cmp.Compare(a.seconds, b.seconds) })
	for i := range slices.Backward(growing) {
		d.BytesPerSecond += growing[i].rate
		growing[i].rate = d.BytesPerSecond
	}

	isUnmeasured := measured == 0 && unmeasured > 0
	if isUnmeasured {
		d.FullBytes = Unknown
	}
	switch {
	case d.FreeBytes == 0:
		d.FullInSeconds = 0
		return
	case d.FreeBytes == Unknown || isUnmeasured:
		d.FullInSeconds = Unknown
		return
	}

	// A phase ends when a log reaches its full size.
	d.FullInSeconds = Unlimited
	elapsed, free := 0.0, float64(d.FreeBytes)
	for _, phase := range growing {
		if fullAt := elapsed + free/phase.rate; fullAt <= phase.seconds {
			if fullAt < Unlimited {
				d.FullInSeconds = int64(fullAt)
			}
			return
		}
		free -= phase.rate * (phase.seconds - elapsed)
		elapsed = phase.seconds
	}
}
