package replica

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
)

// cleanBytes is the size of the entries that a cleaning makes, about.
const cleanBytes = 1 << 20

// Cleaner carries out cleanings that a Tend found due: beside the replica's actor, which it gives
// one entry after the other.
type Cleaner struct {
	Runtime actors.Runtime
	Stop    <-chan struct{} // ends a cleaning early; what it did counts for nothing then
	Pace    *Pace           // how fast it reads and writes; nil bounds nothing
	// Wanted is asked again and again whether the log is to be cleaned still: its topic's policy may
	// be another one meanwhile. nil is always.
	Wanted func() bool
	// SyncMetadata, if set, is called before each entry is appended, so that Wanted then sees the
	// current policy. An error aborts the compaction.
	SyncMetadata func() error
	// Fits is asked whether there is space for what is left to be written, so many bytes at most:
	// before anything is, and with begun before each entry that follows. nil is always.
	Fits func(left int64, begun bool) bool
}

// ErrBrokenOff is returned for a cleaning that came to no end. It counts for nothing and is begun
// anew when it is found due again.
var ErrBrokenOff = errors.New("replica: a cleaning was broken off")

// NoRoomError tells that nothing was written for want of space.
type NoRoomError struct{ Bytes int64 } // that would have been

func (e *NoRoomError) Error() string {
	return fmt.Sprintf("there is no space for the %d bytes that stay", e.Bytes)
}

// Clean carries out a cleaning of a replica that leads in the epoch, and returns how many bytes of
// batches it went through and kept.
func (c *Cleaner) Clean(r *Ref, t Tended) (read, kept int64, err error) {
	v := r.View()
	if v.Epoch != t.Epoch || v.Role != Leader || v.HighWatermark < t.Cleaning.Upto {
		return 0, 0, fmt.Errorf("%w: the view is of another moment", ErrBrokenOff)
	}
	p := &pass{Cleaner: c, ref: r, view: v, epoch: t.Epoch, sweep: partition.NewSweep(t.Cleaning, cleanBytes)}
	if err := p.run(); err != nil {
		return p.read, p.kept, fmt.Errorf("%w: %w", ErrBrokenOff, err)
	}
	return p.read, p.kept, nil
}

// pass is one cleaning under way.
type pass struct {
	*Cleaner
	ref        *Ref
	view       *View
	epoch      int32
	sweep      *partition.Sweep
	read, kept int64
	size       int64 // most bytes that stay
	began      int64 // what was read before it began to write
}

func (p *pass) run() error {
	if err := p.sweep.Look(p.between); err != nil {
		return err
	}
	if err := p.measure(); err != nil {
		return err
	}
	p.began = p.read
	return p.sweep.Write(p.between, p.append)
}

// measure finds out whether there is space for what stays. It counts that only if there is none
// for all that the cleaning goes through.
func (p *pass) measure() (err error) {
	if p.size = p.sweep.Bytes; p.Fits == nil || p.Fits(p.size, false) {
		return nil
	}
	if p.size, err = p.sweep.Size(p.between); err == nil && !p.Fits(p.size, false) {
		err = &NoRoomError{p.size}
	}
	return err
}

// left is how many bytes are to be written yet, at most: no more than are to be gone through.
func (p *pass) left() int64 {
	return max(0, min(p.size-p.kept, p.sweep.Bytes-(p.read-p.began)))
}

// between calls f with the batches that begin below an offset and end behind another.
func (p *pass) between(from, to int64, f func(batch.Batch) error) error {
	return p.view.Between(from, to, func(b batch.Batch) error {
		if err := p.ended(); err != nil {
			return err
		}
		p.read += int64(len(b))
		if wait := p.Pace.take(p.Runtime.Now(), len(b)); wait > 0 {
			p.Runtime.Wait(wait, p.Stop)
		}
		return f(b)
	})
}

var (
	errStopping = errors.New("the node stops")
	errDeposed  = errors.New("the replica does not lead any more")
	errUnwanted = errors.New("the compaction policy of the topic changed")
	errFilling  = errors.New("the disk of a replica fills up")
)

// ended returns why there is no use in going on, nil if there is.
func (p *pass) ended() error {
	select {
	case <-p.Stop:
		return errStopping
	default:
	}
	if v := p.ref.View(); v.Epoch != p.epoch || v.Role != Leader {
		return errDeposed
	}
	if p.Wanted != nil && !p.Wanted() {
		return errUnwanted
	}
	return nil
}

// append puts an entry into the log and waits until it is applied.
func (p *pass) append(entry []byte) error {
	if p.SyncMetadata != nil {
		if err := p.SyncMetadata(); err != nil {
			return err
		}
	}
	if err := p.ended(); err != nil {
		return err
	}
	if p.kept > 0 && p.Fits != nil && !p.Fits(p.left(), true) {
		return errFilling
	}
	var refused *protocol.Error
	done := make(chan struct{})
	p.ref.send(&Keep{Entry: entry, Epoch: p.epoch, Done: func(err *protocol.Error) { refused = err; close(done) }})
	if p.Runtime.Wait(actors.Forever, done, p.Stop) != 0 {
		return errStopping
	}
	if refused != nil {
		return refused
	}
	p.kept += int64(len(entry))
	return nil
}

// Pace bounds how fast cleanings read, all that share it together. Safe for any goroutine.
type Pace struct {
	BytesPerSecond float64

	mu   sync.Mutex
	free time.Time // when the time is over that was taken
}

// minWait is the shortest wait that is worth a timer.
const minWait = 10 * time.Millisecond

// take takes the time that bytes need, and returns how long to wait for it.
func (p *Pace) take(now time.Time, bytes int) time.Duration {
	if p == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.free.Before(now) {
		p.free = now
	}
	p.free = p.free.Add(time.Duration(float64(bytes) / p.BytesPerSecond * float64(time.Second)))
	if wait := p.free.Sub(now); wait >= minWait {
		return wait
	}
	return 0
}
