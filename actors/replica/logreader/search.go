package logreader

import (
	"errors"
	"math"
	"runtime"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// searching bounds how many searches by time read at once, on all connections: each has a MiB or
// more of a log in memory, and may go through the whole of it.
var searching = make(chan struct{}, max(2, runtime.GOMAXPROCS(0)))

// errGone ends a search that nobody waits for.
var errGone = errors.New("whoever asked is gone")

// search is one search by time. It gives way to others after each reading: most take a few.
type search struct {
	gone  <-chan struct{} // closed when nobody waits for it any more
	reads bool            // it is one of searching
}

// turn waits until it may read.
func (s *search) turn() error {
	s.rest()
	select {
	case <-s.gone:
		return errGone
	default:
	}
	select {
	case searching <- struct{}{}:
		s.reads = true
		return nil
	case <-s.gone:
		return errGone
	}
}

// rest lets others read.
func (s *search) rest() {
	if s.reads {
		<-searching
		s.reads = false
	}
}

// OffsetForTime returns the first record kept whose timestamp is at least ms; found is false if
// there is none. It may read much of the log, and ends once gone is closed, which may be nil.
func (l *Log) OffsetForTime(ms int64, gone <-chan struct{}) (TimestampOffset, bool, error) {
	return l.search(gone, func(l *Log, s *search) (TimestampOffset, bool, error) { return l.since(ms, s) })
}

// MaxTimestamp returns the first record with the largest timestamp kept; found is false in an empty
// log. It ends early as OffsetForTime does.
func (l *Log) MaxTimestamp(gone <-chan struct{}) (TimestampOffset, bool, error) {
	return l.search(gone, (*Log).latest)
}

// search has f look through this log, or through a later one if entries were gone.
func (l *Log) search(gone <-chan struct{}, f func(*Log, *search) (TimestampOffset, bool, error)) (TimestampOffset, bool, error) {
	if l.src.Replica == 0 || l.HighWatermark == l.LogStart {
		return TimestampOffset{}, false, nil
	}
	s := &search{gone: gone}
	at, found, err := f(l, s)
	s.rest()
	if newest := l.newerLogForRetry(err); newest != nil {
		return newest.search(gone, f)
	}
	if err != nil {
		return TimestampOffset{}, false, l.unreadable(err)
	}
	return at, found, nil
}

// since looks for the first record of ms or later.
func (l *Log) since(ms int64, s *search) (at TimestampOffset, found bool, err error) {
	if err := s.turn(); err != nil {
		return at, false, err
	}
	from, err := l.findTime(ms)
	if err != nil {
		return at, false, err
	}
	err = l.batches(from, s.turn, func(b batch.Batch) (bool, error) {
		if b.NextOffset() <= l.LogStart || b.MaxTimestamp() < ms {
			return true, nil
		}
		at, found, err = firstAt(b, l.LogStart, ms)
		return !found, err
	})
	return at, found, err
}

// latest looks for the first record with the largest timestamp. If that of the whole log was
// trimmed or cleaned away it goes through what is left. To open each batch that is later than those
// before it is to open most of them: that is done only if a header did not tell the truth.
func (l *Log) latest(s *search) (at TimestampOffset, found bool, err error) {
	if l.src.MaxTimestamp >= 0 {
		if at, found, err = l.since(l.src.MaxTimestamp, s); found || err != nil {
			return at, found, err
		}
	}
	best := latest{from: l.LogStart, enough: l.src.MaxTimestamp, time: math.MinInt64}
	if err = l.batches(place{index: l.src.First}, s.turn, best.look); err != nil || best.said == nil {
		return best.at, best.found, err
	}
	if at, found, err = latestOf(best.said, l.LogStart); err != nil || found && at.Timestamp == best.time {
		return at, found, err
	}
	best = latest{from: l.LogStart, enough: l.src.MaxTimestamp, time: math.MinInt64, open: true}
	err = l.batches(place{index: l.src.First}, s.turn, best.look)
	return best.at, best.found, err
}

// latest is the best so far of a search for the largest timestamp.
type latest struct {
	from   int64 // first offset that counts
	enough int64 // no record is later
	open   bool  // headers are not believed

	time  int64           // the largest timestamp
	said  batch.Batch     // the first whose header says so; nil if the record is known
	at    TimestampOffset // the record
	found bool
}

// look takes the next batch. Of one that begins before what counts the header says nothing.
func (s *latest) look(b batch.Batch) (more bool, err error) {
	if b.NextOffset() <= s.from || b.Control() || b.Count() == 0 || b.MaxTimestamp() <= s.time {
		return true, nil
	}
	if !s.open && b.BaseOffset() >= s.from {
		s.time, s.said = b.MaxTimestamp(), b
		return s.time < s.enough, nil
	}
	at, found, err := latestOf(b, s.from)
	if found && at.Timestamp > s.time {
		s.time, s.at, s.found = at.Timestamp, at, true
	}
	return s.time < s.enough, err
}
