// Package backlog estimates when replicas that lack data will have caught up.
//
// The supervisor measures the replicas in each of its rounds, and adds the change to a Window. The
// status, the console and the list of moves all show the resulting Estimate. The package has no
// clock and performs no I/O.
package backlog

import "slices"

const (
	// windowSeconds is the period over which rates are averaged. It is also the time without
	// progress after which a recovery is stalled.
	windowSeconds = 30
	// minRateSeconds is the shortest period that yields a rate.
	minRateSeconds = 4
	// minGrowthSeconds is the shortest period that shows growth. A backlog normally grows while a
	// restarted node opens its replicas and the leaders search for the ends of their logs.
	minGrowthSeconds = 15

	// minShrinkShare is the share of the received bytes by which a backlog must shrink. Less is
	// within the error of the measurement, and would predict an arbitrary time.
	minShrinkShare = 0.05
	// negligibleBytes is the backlog below which the number of replicas determines the time.
	negligibleBytes = 1 << 20
)

// Unknown represents a rate or a time that cannot be estimated.
const Unknown = -1

// State classifies a recovery's progress. The values are a public interface.
type State string

// Recovery states.
const (
	Measuring State = "measuring" // the samples allow no conclusion yet
	Shrinking State = "shrinking" // the recovery will finish at the current rates
	Growing   State = "growing"   // data arrives, but not faster than producers add to the backlog
	Stalled   State = "stalled"   // no replica has advanced for windowSeconds
)

// Sample is the change in backlog size between two measurements.
type Sample struct {
	Seconds  float64
	Received int64 // bytes that the replicas received
	Growth   int64 // change of the backlog in bytes; negative if it shrank
	Finished int   // replicas that caught up
	Advanced bool  // a replica received an entry, which need not contain records
}

// Add adds the changes of other, which must cover the same period.
func (s *Sample) Add(other Sample) {
	s.Received += other.Received
	s.Growth += other.Growth
	s.Finished += other.Finished
	s.Advanced = s.Advanced || other.Advanced
}

// Window holds the recent samples of one backlog. The zero value is empty.
type Window struct {
	samples     []Sample // oldest first
	idleSeconds float64  // since a replica last advanced
}

// Add appends a sample, and discards the samples that are not needed to cover windowSeconds.
func (w *Window) Add(s Sample) {
	w.idleSeconds += s.Seconds
	if s.Advanced {
		w.idleSeconds = 0
	}

	w.samples = append(w.samples, s)
	for w.total().Seconds-w.samples[0].Seconds >= windowSeconds {
		w.samples = slices.Delete(w.samples, 0, 1)
	}
}

func (w *Window) total() (total Sample) {
	for _, s := range w.samples {
		total.Seconds += s.Seconds
		total.Add(s)
	}
	return total
}

// Rate returns the received bytes per second, or Unknown if the window is too short.
func (w *Window) Rate() float64 {
	total := w.total()
	if total.Seconds < minRateSeconds {
		return Unknown
	}
	return float64(total.Received) / total.Seconds
}

// Estimate is the progress of a set of replicas. It is sent between nodes as JSON.
type Estimate struct {
	State    State `json:"State"`
	Replicas int   `json:"Replicas"` // that have not caught up
	Bytes    int64 `json:"Bytes"`    // that they lack

	BytesPerSecond  float64 `json:"BytesPerSecond"`  // received, or Unknown
	GrowthPerSecond float64 `json:"GrowthPerSecond"` // of Bytes; negative if it shrinks
	Seconds         float64 `json:"Seconds"`         // until Bytes is zero; Unknown unless Shrinking
	IdleSeconds     float64 `json:"IdleSeconds"`     // since a replica last advanced
}

// Estimate extrapolates the window to the replicas that still lack the given bytes. The time
// depends on the rate at which the backlog shrinks, because new writes use a part of the received
// bytes.
func (w *Window) Estimate(replicas int, bytes int64) Estimate {
	e := Estimate{
		State:          Measuring,
		Replicas:       replicas,
		Bytes:          bytes,
		BytesPerSecond: w.Rate(),
		Seconds:        Unknown,
		IdleSeconds:    w.idleSeconds,
	}
	if e.BytesPerSecond == Unknown {
		return e
	}

	// Retention and compaction shrink a backlog in sudden steps, which predict nothing.
	total := w.total()
	shrunk := min(-total.Growth, total.Received)
	e.GrowthPerSecond = float64(-shrunk) / total.Seconds

	isNegligible := bytes < negligibleBytes
	switch {
	case w.idleSeconds >= windowSeconds:
		e.State = Stalled
	case isNegligible && total.Finished > 0:
		e.State = Shrinking
		e.Seconds = total.Seconds * float64(replicas) / float64(total.Finished)
	case shrunk > 0 && float64(shrunk) >= minShrinkShare*float64(total.Received):
		e.State = Shrinking
		e.Seconds = total.Seconds * float64(bytes) / float64(shrunk)
	case total.Advanced && total.Seconds >= minGrowthSeconds && !isNegligible:
		e.State = Growing
	}
	return e
}

// Recovery is the progress of a node whose replicas are catching up or being rebuilt. It is sent
// between nodes as JSON.
type Recovery struct {
	Node int32 `json:"Node"`
	Estimate
	Rebuilding int  `json:"Rebuilding"` // the subset of Replicas that replaces lost replicas
	Throttled  bool `json:"Throttled"`  // a replication throttle applies to a rebuild
}
