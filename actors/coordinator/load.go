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
	v := c.ref.View()
	isLeader := v.Role == replica.Leader
	if isLeader && v.Epoch == c.epoch && c.state != idle {
		return
	}

	c.abandon(errNotCoordinator)
	if !isLeader {
		return
	}

	c.epoch, c.state = v.Epoch, loading
	gen := c.generation
	if pause := reloadBackoff - c.options.Runtime.Now().Sub(c.lastFailure); !c.lastFailure.IsZero() && pause > 0 {
		c.options.Runtime.After(pause, func() { c.send(&backoffExpired{gen}) })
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
	c.ref.Send(&replica.Barrier{Epoch: c.epoch, Done: func(err *protocol.Error) { c.send(&barrierResult{gen, err}) }})
}

func (c *coordinator[C]) onBarrierResult(m *barrierResult) {
	if m.generation != c.generation || c.state != loading {
		return
	}
	if m.err != nil {
		c.abandon(errNotCoordinator) // the next view change or request retries
		return
	}

	v, machine := c.ref.View(), c.kind.New(c.host.budget)
	c.options.Runtime.Go(func() {
		l := &loadResult[C]{generation: m.generation, machine: machine, startedAt: c.options.Runtime.Now()}
		replay := &progress{partition: c.partition}
		c.options.Watchdog.watch(replay)
		l.err = replayLog(l.machine, watchedLog{v, replay}, v.LogStart, v.HighWatermark, &l.corrupt)
		l.machine.OnLoaded(l.startedAt.Add(leaseDuration).UnixMilli()) // the predecessor's lease may last until then
		c.options.Watchdog.unwatch(replay)
		c.send(l)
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
func replayLog(machine coordination.StateMachine, from committedLog, start, end int64, d *corruptRecords) error {
	for offset := start; offset < end; {
		chunks, err := from.Read(offset, logreader.Limits{MaxBytes: loadBytes, MinOne: true, Upto: end})
		if err != nil {
			return err
		}

		before := offset
		for _, chunk := range chunks {
			for rest := []byte(chunk); len(rest) > 0; {
				b, after, ok := batch.Next(rest)
				if !ok {
					break
				}
				if err := replayBatch(machine, b, d); err != nil {
					return err
				}
				offset, rest = b.NextOffset(), after
			}
		}

		if offset <= before {
			return fmt.Errorf("no readable batch at offset %d, before high watermark %d", offset, end)
		}
	}
	return nil
}

// loadBytes is the read size used during loading.
const loadBytes = 1 << 20

func replayBatch(machine coordination.StateMachine, b batch.Batch, d *corruptRecords) error {
	records, err := b.Records()
	if err != nil {
		return err
	}

	producer := producerOf(b)
	for _, r := range records {
		if err := machine.Replay(producer, coordination.Record{
			Key: r.Key, Value: r.Value, Timestamp: r.Timestamp, Owner: DecodeOwner(r.Headers),
		}); err != nil {
			d.records++
			if d.first == nil {
				d.first = err
			}
		}
	}
	return nil
}

func (c *coordinator[C]) onLoadResult(m *loadResult[C]) {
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

	c.state, c.machine, c.lastClockCheck = serving, m.machine, m.startedAt
	c.adjustForClockJump()
	c.drainQueue(nil)
}

// OnUndelivered implements actors.Request. It releases the memory of a state machine whose
// coordinator stopped during the load.
func (l *loadResult[C]) OnUndelivered() { l.machine.Abandon(errNotCoordinator.Kafka) }

// abandon fails all waiting requests, discards the state machine and starts a new generation.
func (c *coordinator[C]) abandon(cause *protocol.Error) {
	previous, machine := c.state, c.machine
	var none C
	c.state, c.epoch, c.machine, c.generation = idle, -1, none, new(generation)
	c.drainQueue(cause)
	if previous == serving {
		machine.Abandon(coordination.TranslateAppendError(cause))
	}

	for _, m := range c.awaitingConfirmation {
		m.reject(errNotCoordinator)
	}
	c.awaitingConfirmation = nil
}
