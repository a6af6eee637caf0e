package partition

import (
	"encoding/binary"
	"slices"
)

// clockEntry records the leader's time in the log. It is the only time source for producer
// expiration and for aging records without timestamps, so replicas agree regardless of local clocks
// and client timestamps.
type clockEntry struct {
	time       int64 // ms since the epoch
	expiration int64 // producer idle timeout in ms
}

const clockBytes = HeaderBytes + 2*8

// encode returns the entry: the header followed by time and expiration.
func (c clockEntry) encode() []byte {
	b := make([]byte, HeaderBytes, clockBytes)
	Header{Kind: KindClock, MaxTimestamp: -1}.encodeTo(b)
	b = binary.BigEndian.AppendUint64(b, uint64(c.time))
	return binary.BigEndian.AppendUint64(b, uint64(c.expiration))
}

// parseClock decodes a clock entry. data must be at least clockBytes long.
func parseClock(data []byte) clockEntry {
	return clockEntry{
		time:       int64(binary.BigEndian.Uint64(data[HeaderBytes:])),
		expiration: int64(binary.BigEndian.Uint64(data[HeaderBytes+8:])),
	}
}

// applyClock timestamps untimed segments and expires idle producers.
func (p *Partition) applyClock(c clockEntry) {
	p.segments.fillMissingTimes(c.time)
	p.expireProducers(c)
}

// expireProducers starts the idle timer of producers that wrote since the last clock entry and
// evicts producers idle for longer than the expiration. Producers with an open transaction are
// exempt, because their marker could not otherwise end it.
func (p *Partition) expireProducers(c clockEntry) {
	p.clockTime = c.time

	for id, known := range p.producers {
		since, idle := known.idleSince()
		switch {
		case !idle:
			p.producers[id] = known.withIdleSince(c.time)
		case known.txnStart == noTransaction && c.time-since > c.expiration:
			p.expireProducer(id)
		}
	}

	p.limitExpiredProducers()
}

// minProducerExpirationMS is the lower bound when the expiration is shortened to free capacity. It
// exceeds the default client retry periods: 2 minutes for Java and 5 for librdkafka.
const minProducerExpirationMS = 330_000

// ProducerExpiration returns the idle timeout in milliseconds for the next clock entry. This is
// expiration, unless more than three quarters of maxProducers are in use. It is then lowered, but
// not below minProducerExpirationMS, to evict the longest-idle producers until half the capacity is
// free.
//
// The clock entry replicates the leader's choice, so replicas evict the same producers even if
// their limits differ.
func (p *Partition) ProducerExpiration(now, expiration int64, maxProducers int) int64 {
	maxProducers = effectiveProducerLimit(maxProducers)
	if len(p.producers) <= maxProducers*3/4 || expiration <= minProducerExpirationMS {
		return expiration
	}

	var idleTimes []int64
	for _, known := range p.producers {
		if since, idle := known.idleSince(); idle && known.txnStart == noTransaction {
			idleTimes = append(idleTimes, now-since)
		}
	}
	slices.Sort(idleTimes)

	threshold := int64(minProducerExpirationMS)
	numToEvict := len(p.producers) - maxProducers/2
	if numRetained := len(idleTimes) - numToEvict; numRetained >= 0 {
		// A producer expires only if its idle time exceeds the threshold, so subtract 1 to include
		// the most recently active producer that must be evicted.
		threshold = max(threshold, idleTimes[numRetained]-1)
	}
	return min(threshold, expiration)
}

// clockEntriesPerExpiration is the number of clock entries per expiration period while producers
// are active.
const clockEntriesPerExpiration = 8

// ClockDue reports whether a clock entry is needed to start an idle timer, expire a producer or
// timestamp untimed records.
func (p *Partition) ClockDue(now, expiration int64) bool {
	if p.segments.hasUntimedRecords() {
		return true
	}

	// After the clock has moved back, the interval would not elapse until the clock had passed
	// clockTime again, and no idle timer would start meanwhile.
	clockWentBack := now < p.clockTime
	intervalElapsed := now-p.clockTime >= expiration/clockEntriesPerExpiration
	timersDue := intervalElapsed || clockWentBack

	for _, known := range p.producers {
		since, idle := known.idleSince()
		needsTimer := !idle && timersDue
		isExpired := idle && known.txnStart == noTransaction && now-since > expiration
		if needsTimer || isExpired {
			return true
		}
	}
	return false
}

// StageClock stages a clock entry. It is a no-op on non-leaders.
func (p *Partition) StageClock(now, expiration int64) {
	if p.staged == nil {
		return
	}

	p.staged.finishEntry()
	p.staged.done = append(p.staged.done, clockEntry{time: now, expiration: expiration}.encode())
}
