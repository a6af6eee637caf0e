package txn

import (
	"container/list"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// evictionLists holds one owner's evictable transactional IDs in LRU order. Replay reconstructs the
// same lists.
type evictionLists struct {
	// unused holds IDs that never had a transaction, typically from clients that generate random
	// IDs. Evicting them is always safe.
	unused list.List
	// idle holds previously used IDs without an open transaction.
	idle list.List
}

// minIdleRetentionMS is the minimum retention of a used ID, which allows its producer to retry
// EndTxn. A client that received INVALID_PRODUCER_ID_MAPPING instead would treat a committed
// transaction as aborted and repeat it.
const minIdleRetentionMS = 600_000

// evictionIndex holds the evictionLists of each owner that has evictable IDs.
type evictionIndex map[fairshare.ID]*evictionLists

// update moves t to the appropriate list after a metadata change.
func (i evictionIndex) update(t *transaction, owner fairshare.ID) {
	i.remove(t)
	if !t.isIdle() {
		return
	}

	if i[owner] == nil {
		i[owner] = new(evictionLists)
	}
	lru := &i[owner].idle
	if t.unused {
		lru = &i[owner].unused
	}

	t.lruOwner = owner
	t.lruList = lru
	t.lruElement = lru.PushBack(t)
}

func (i evictionIndex) remove(t *transaction) {
	if t.lruList == nil {
		return
	}

	t.lruList.Remove(t.lruElement)
	t.lruList = nil
	t.lruElement = nil
	if f := i[t.lruOwner]; f.unused.Len()+f.idle.Len() == 0 {
		delete(i, t.lruOwner)
	}
}

// nextVictim returns the next ID to evict other than exclude, or nil. exclude may be nil.
func (l *evictionLists) nextVictim(now int64, exclude *transaction) *transaction {
	if t := oldestExcept(&l.unused, exclude); t != nil {
		return t
	}
	if t := oldestExcept(&l.idle, exclude); t != nil && now-t.updateTime >= minIdleRetentionMS {
		return t
	}
	return nil
}

func oldestExcept(lru *list.List, exclude *transaction) *transaction {
	for e := lru.Front(); e != nil; e = e.Next() {
		if t := e.Value.(*transaction); t != exclude {
			return t
		}
	}
	return nil
}

// selectVictim returns the ID to evict for the benefit of id, or nil. It prefers the largest owner, and
// never selects an owner that uses less memory than the owner of id.
func (c *Coordinator) selectVictim(now int64, id string) (victim *transaction) {
	requester := c.memory.Owner(id)
	exclude := c.transactions[id]
	if own := c.evictable[requester]; own != nil {
		victim = own.nextVictim(now, exclude)
	}

	largest := requester
	minAvailable := c.memory.Available(requester)
	for owner, lists := range c.evictable {
		t := lists.nextVictim(now, exclude)
		if t == nil || owner == requester {
			continue
		}

		available := c.memory.Available(owner)
		usesMore := available < minAvailable
		// Ties are broken by owner ID, so that the result does not depend on map order.
		winsTie := available == minAvailable && largest != requester && owner > largest
		if usesMore || winsTie {
			victim = t
			largest = owner
			minAvailable = available
		}
	}
	return victim
}

// evictOne deletes an ID for the benefit of id and returns the bytes freed, or 0 if no ID was evicted.
func (c *Coordinator) evictOne(now int64, id string) int64 {
	t := c.selectVictim(now, id)
	if t == nil {
		return 0
	}
	if err := c.writeMetadata(t.id, nil); err != nil {
		return 0
	}
	return t.memoryBytes()
}

// maxEvictionsPerNewID lets a coordinator converge to its fair memory share without stalling any
// single request.
const maxEvictionsPerNewID = 4

// ensureMemoryForID reports whether a new ID can be admitted. A coordinator above
// its fair share first evicts its own IDs, which preserves capacity for other coordinators.
//
// Evictions are logged as tombstones. An evicted producer receives INVALID_PRODUCER_ID_MAPPING on
// its next transaction and reinitializes (KIP-360).
//
// The ID is always admitted if eviction freed at least its size. Otherwise a node far over budget
// after a failover would reject all new IDs.
func (c *Coordinator) ensureMemoryForID(now int64, id string) bool {
	bytes := int64(len(id)) + idOverhead
	freed := int64(0)
	for range maxEvictionsPerNewID {
		if c.memory.WithinFairShare(bytes) {
			return true
		}
		n := c.evictOne(now, id)
		freed += n
		if n == 0 {
			break
		}
	}

	return freed >= bytes || c.memory.AdmitGrowth(id, bytes)
}

// guaranteedPartitionBytes is the memory that a coordinator may use for partition lists even when
// the budget is exhausted. It fits one maximum-size transaction or hundreds of small transactions,
// so that IDs too recent to evict cannot block existing producers.
const guaranteedPartitionBytes = 64 << 10

// ensureMemoryForPartitions reports whether t may grow by bytes, evicting other IDs as needed.
func (c *Coordinator) ensureMemoryForPartitions(now int64, t *transaction, bytes int64) bool {
	if c.partitionBytes+bytes <= guaranteedPartitionBytes {
		return true
	}

	// As in ensureMemoryForID, freeing enough memory suffices even if the node remains over budget
	// after a failover.
	for freed := int64(0); freed < bytes && !c.memory.AdmitGrowth(t.id, bytes); {
		n := c.evictOne(now, t.id)
		freed += n
		if n == 0 {
			return c.memory.AdmitWithReserve(t.id, bytes, coordination.Transient)
		}
	}
	return true
}
