package troupetest

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// DelayResponses adds latency d to every response that a broker sends to clients. Zero removes the
// delay.
func (c *Cluster) DelayResponses(id int, d time.Duration) {
	c.t.Helper()
	c.recordEvent("DelayResponses", id, d)
	c.nodeByID(id).faults.SetResponseDelay(d)
}

// DelayPeerTraffic adds latency d in each direction between brokers a and b. Zero removes the
// delay. Producers are affected only if a quorum depends on that connection.
func (c *Cluster) DelayPeerTraffic(a, b int, d time.Duration) {
	c.t.Helper()
	c.recordEvent("DelayPeerTraffic", a, b, d)
	from := metadata.NodeID(c.nodeByID(a).id)
	to := metadata.NodeID(c.nodeByID(b).id)
	c.network.Delay(from, to, d)
	c.network.Delay(to, from, d)
}

// DropRequests discards the next n requests with the given API key, such as int16(kmsg.Produce),
// across all brokers. The broker closes the connection without executing the request.
func (c *Cluster) DropRequests(key int16, n int) {
	c.recordEvent("DropRequests", kmsg.NameForKey(key), n)
	c.drops.DropRequests(key, n)
}

// DropResponses executes the next n requests with the given API key, but closes the connection
// instead of responding. The client cannot determine whether they succeeded.
func (c *Cluster) DropResponses(key int16, n int) {
	c.recordEvent("DropResponses", kmsg.NameForKey(key), n)
	c.drops.DropResponses(key, n)
}

// FillDisk simulates a full disk until [Cluster.RestoreDiskSpace]. The broker rejects writes and
// transfers its leaderships to brokers with free space.
func (c *Cluster) FillDisk(id int) {
	c.t.Helper()
	c.recordEvent("FillDisk", id)
	c.setDiskFull(id, true)
}

// RestoreDiskSpace undoes [Cluster.FillDisk]. It does not delete data.
func (c *Cluster) RestoreDiskSpace(id int) {
	c.t.Helper()
	c.recordEvent("RestoreDiskSpace", id)
	c.setDiskFull(id, false)
}

// setDiskFull sets the simulated disk state and, if the broker is running, waits until it detects
// the change.
func (c *Cluster) setDiskFull(id int, full bool) {
	c.t.Helper()
	n := c.nodeByID(id)
	want := diskspace.OK
	if full {
		want = diskspace.Full
	}

	n.faults.SetDiskFull(full)
	c.pollUntil(fmt.Sprintf("the disk of node %d to be %s", id, want), func(context.Context, *kadm.Client) error {
		if n.broker == nil {
			return nil
		}
		if level := hooks.Node(n.broker).Status().Disk; level != want.String() {
			return fmt.Errorf("disk state is %s", level)
		}
		return nil
	})
}
