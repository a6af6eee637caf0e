package troupetest

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// Slow has clients get every answer of a broker so much later than it is there, as over a long
// line. 0 ends that.
func (c *Cluster) Slow(id int, d time.Duration) {
	c.t.Helper()
	c.note("Slow", id, d)
	c.node(id).faults.Slow(d)
}

// SlowLink has what two brokers send each other arrive so much later, both ways. 0 ends that. What
// is replicated over it takes longer; clients are answered as soon as a majority has a record.
func (c *Cluster) SlowLink(a, b int, d time.Duration) {
	c.t.Helper()
	c.note("SlowLink", a, b, d)
	from, to := metadata.NodeID(c.node(a).id), metadata.NodeID(c.node(b).id)
	c.network.Delay(from, to, d)
	c.network.Delay(to, from, d)
}

// DropNext has the next n requests of an API, such as int16(kmsg.Produce), never arrive, whichever
// broker they are for: the connection ends in place of an answer.
func (c *Cluster) DropNext(key int16, n int) {
	c.note("DropNext", kmsg.NameForKey(key), n)
	c.drops.Requests(key, n)
}

// DropNextAnswers has the next n requests of an API carried out, and the connection end in place of
// the answer: the client cannot know whether they were.
func (c *Cluster) DropNextAnswers(key int16, n int) {
	c.note("DropNextAnswers", kmsg.NameForKey(key), n)
	c.drops.Answers(key, n)
}

// FillDisk has a broker find its disk full, and do as brokers do then: it refuses what clients want
// to write, and hands its leaderships to those that have room. EmptyDisk ends that.
func (c *Cluster) FillDisk(id int) {
	c.t.Helper()
	c.note("FillDisk", id)
	c.fill(id, true)
}

// EmptyDisk gives a broker room again that FillDisk has taken.
func (c *Cluster) EmptyDisk(id int) {
	c.t.Helper()
	c.note("EmptyDisk", id)
	c.fill(id, false)
}

// fill does so, and waits until the broker has noticed, if it runs.
func (c *Cluster) fill(id int, full bool) {
	c.t.Helper()
	m, want := c.node(id), diskspace.Ample
	if full {
		want = diskspace.Full
	}
	m.faults.Fill(full)
	c.await(fmt.Sprintf("the disk of node %d to be %s", id, want), func(context.Context, *kadm.Client) error {
		if m.broker == nil {
			return nil
		}
		if level := m.broker.Node().Status().Disk; level != want.String() {
			return fmt.Errorf("it is %s", level)
		}
		return nil
	})
}
