package clients

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/history"
)

// Rush is Transact for one of a crowd: all begin their transactions at the same moments, and write
// to all partitions in one request.
func Rush(c *Client) { transact(c, true) }

// pause waits for the next transaction.
func (t *transactor) pause() {
	think := t.World.Think()
	if t.rushes {
		t.Wait(think - time.Duration(t.World.Now)%think)
		return
	}
	t.SleepUpTo(think)
}

// writeAll has a record in every partition, if it rushes by version 2. It sends them in one request
// to one node, which may not lead them all, and then one by one, whatever came of that.
func (t *transactor) writeAll(records map[history.Partition][]string) bool {
	if !t.rushes || !t.implicit {
		return true
	}
	value := func(p Partition) string { return fmt.Sprintf("%s-%d-all-%d", t.name, t.count, p.Number) }
	var r *kmsg.ProduceRequest
	for n := range int32(copiesPartitions) {
		p := Partition{copiesTopic, n}
		records[p.History()] = append(records[p.History()], value(p))
		if one := t.production(p, t.following(p, value(p))); r == nil {
			r = one
		} else {
			r.Topics[0].Partitions = append(r.Topics[0].Partitions, one.Topics[0].Partitions...)
		}
	}
	_, _ = t.ask(t.RandomNode(), r) // what it took is known again by its sequence number
	for n := range int32(copiesPartitions) {
		if p := (Partition{copiesTopic, n}); !t.write(p, value(p)) {
			return false
		}
	}
	return true
}
