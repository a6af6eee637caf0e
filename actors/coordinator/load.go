package coordinator

import (
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
)

// reloadBackoff delays a reload after a failed write or load, because an immediate retry would
// probably fail.
const reloadBackoff = time.Second

// syncWithLeadership starts loading when the replica leads a new epoch, and discards the state when
// leadership is lost.
func (c *coordinator[C]) syncWithLeadership() {
	view := c.ref.View()
	isLeader := view.Role == replica.Leader
	if isLeader && view.Epoch == c.epoch && c.state != idle {
		return
	}

	c.abandon(errNotCoordinator)
	if !isLeader {
		return
	}

	c.epoch = view.Epoch
	c.state = loading

	gen := c.generation
	pause := reloadBackoff - c.options.Runtime.Now().Sub(c.lastFailure)
	if !c.lastFailure.IsZero() && pause > 0 {
		c.options.Runtime.After(pause, func() { c.send(&backoffExpired{generation: gen}) })
		return
	}
	c.sendBarrier()
}

// onBackoffExpired resumes loading after reloadBackoff.
func (c *coordinator[C]) onBackoffExpired(m *backoffExpired) {
	if m.generation == c.generation && c.state == loading {
		c.sendBarrier()
	}
}

// sendBarrier requests a notification when the entire log is committed. The previous coordinator
// may have left uncommitted writes.
func (c *coordinator[C]) sendBarrier() {
	gen := c.generation
	c.leaseStart = c.options.Runtime.Now() // only used if the load succeeds
	c.ref.Send(&replica.Barrier{Epoch: c.epoch, Done: func(err *protocol.Error) {
		c.send(&barrierResult{generation: gen, err: err})
	}})
}

func (c *coordinator[C]) onBarrierResult(m *barrierResult) {
	if m.generation != c.generation || c.state != loading {
		return
	}
	if m.err != nil {
		c.abandon(errNotCoordinator) // the next view change or request retries
		return
	}

	// Take the view only now, so that its high watermark covers the writes of the previous
	// coordinator.
	view := c.ref.View()
	machine := c.kind.New(c.host.budget)
	c.options.Runtime.Go(func() {
		result := &loadResult[C]{generation: m.generation, machine: machine, startedAt: c.options.Runtime.Now()}

		// The replay runs outside the actor's steps, so a hung read needs its own watchdog entry.
		replay := &progress{partition: c.partition}
		c.options.Watchdog.watch(replay)

		log := watchedLog{committedLog: view, progress: replay}
		result.err = replayLog(machine, log, view.LogStart, view.HighWatermark, &result.corrupt)
		predecessorLeaseEnd := result.startedAt.Add(leaseDuration)
		machine.OnLoaded(predecessorLeaseEnd.UnixMilli())

		c.options.Watchdog.unwatch(replay)
		c.send(result)
	})
}

// corruptRecords summarizes the records skipped during a load.
type corruptRecords struct {
	records int64
	first   error
}

// committedLog reads a partition's committed records.
type committedLog interface {
	Read(offset int64, limits logreader.Limits) ([]logreader.Chunk, error)
}

// replayLog applies the records in [start, end) to machine. It fails if it cannot reach end,
// because a partial load would lose acknowledged writes.
func replayLog(machine coordination.StateMachine, from committedLog, start, end int64, corrupt *corruptRecords) error {
	for offset := start; offset < end; {
		limits := logreader.Limits{MaxBytes: loadBytes, MinOne: true, Upto: end}
		chunks, err := from.Read(offset, limits)
		if err != nil {
			return err
		}

		next := logreader.ForEachBatch(chunks, func(b batch.Batch) {
			if err == nil {
				err = replayBatch(machine, b, corrupt)
			}
		})
		if err != nil {
			return err
		}
		if next <= offset {
			return fmt.Errorf("no readable batch at offset %d, before high watermark %d", offset, end)
		}
		offset = next
	}
	return nil
}

// loadBytes is the read size used during loading.
const loadBytes = 1 << 20

func replayBatch(machine coordination.StateMachine, b batch.Batch, corrupt *corruptRecords) error {
	records, err := b.Records()
	if err != nil {
		return err
	}

	producer := producerOf(b)
	for _, r := range records {
		record := coordination.Record{Key: r.Key, Value: r.Value, Timestamp: r.Timestamp, Owner: DecodeOwner(r.Headers)}

		// Skip an unreadable record. It would fail every attempt to load, and thus make all keys of
		// the partition unavailable.
		if err := machine.Replay(producer, record); err != nil {
			corrupt.records++
			if corrupt.first == nil {
				corrupt.first = err
			}
		}
	}
	return nil
}

func (c *coordinator[C]) onLoadResult(m *loadResult[C]) {
	// A load that was abandoned while it ran has still charged its state to the node's budget, and
	// must release it.
	if m.generation != c.generation {
		m.OnUndelivered()
		return
	}

	if m.err != nil {
		c.options.Logger.Error("coordinator failed to load its partition; clients will retry",
			"kind", c.kind.Name, "partition", c.partition, "error", m.err)
		m.machine.Abandon(errLoading.Kafka)
		c.abandon(errLoading) // the next request tries again, after a pause
		c.lastFailure = c.options.Runtime.Now()
		return
	}

	if n := m.corrupt.records; n > 0 {
		c.host.corruptRecords.Add(n)
		c.options.Logger.Error("coordinator skipped unreadable records during load", "kind", c.kind.Name,
			"partition", c.partition, "records", n, "first_error", m.corrupt.first)
	}

	c.state = serving
	c.machine = m.machine

	// The loaded deadlines are based on the clock at the start of the load, so a jump since then
	// must shift them.
	c.lastClockCheck = m.startedAt
	c.adjustForClockJump()
	c.drainQueue(nil)
}

// OnUndelivered implements actors.Request. It releases the memory of a state machine whose
// coordinator stopped during the load.
func (l *loadResult[C]) OnUndelivered() { l.machine.Abandon(errNotCoordinator.Kafka) }

// abandon fails all waiting requests, discards the state machine and starts a new generation.
func (c *coordinator[C]) abandon(cause *protocol.Error) {
	wasServing := c.state == serving
	machine := c.machine

	var none C
	c.state = idle
	c.epoch = -1
	c.machine = none
	c.generation = new(generation)

	c.drainQueue(cause)
	if wasServing {
		machine.Abandon(coordination.TranslateAppendError(cause))
	}

	for _, m := range c.awaitingConfirmation {
		m.reject(errNotCoordinator)
	}
	c.awaitingConfirmation = nil
}
