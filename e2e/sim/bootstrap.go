package sim

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// autoTopicPrefix is the name prefix of automatically created topics.
const autoTopicPrefix = "auto"

// runBootstrapClient triggers automatic creation of user topics and the offsets topic during
// bootstrap.
func runBootstrapClient(c *clients.Client) {
	w := c.World
	for n := 0; !w.Stopping; n++ {
		c.Send(c.RandomNode(), newAutoCreateRequest(fmt.Sprintf("%s%d", autoTopicPrefix, w.RandIntN(3))))

		r := kmsg.NewPtrFindCoordinatorRequest()
		r.Version = 3
		r.CoordinatorKey = clients.GroupName
		c.Send(c.RandomNode(), r)

		if n < 500 {
			c.Wait(w.RandDuration(40 * time.Millisecond))
			continue
		}
		c.SleepUpTo(10 * w.ThinkTime())
	}
}

// newAutoCreateRequest builds a Metadata request that creates topic.
func newAutoCreateRequest(topic string) *kmsg.MetadataRequest {
	r := kmsg.NewPtrMetadataRequest()
	r.Version = 12
	r.AllowAutoTopicCreation = true
	t := kmsg.NewMetadataRequestTopic()
	t.Topic = &topic
	r.Topics = append(r.Topics, t)
	return r
}

// startWithBootstrapFaults staggers node startup and may crash a node during bootstrap.
func (sim *simulation) startWithBootstrapFaults() {
	sim.Spawn("impatient", runBootstrapClient)
	for _, id := range sim.NodeIDs {
		m := sim.Machines[id]
		sim.After(sim.RandDuration(8*time.Second), func() { sim.Start(m) })
	}
	sim.killUnregistered(4)
}

// killUnregistered waits until some node is serving, then crashes an initial member that has not
// yet registered. One in skipOneIn runs skips the crash.
func (sim *simulation) killUnregistered(skipOneIn int) {
	sim.After(time.Millisecond, func() {
		serving := 0
		var starting []*world.Machine
		for _, m := range sim.RunningMachines() {
			if m.Process.Serving {
				serving++
			} else {
				starting = append(starting, m)
			}
		}

		switch {
		case sim.Healed || (serving > 0 && len(starting) == 0):
			// The opportunity has passed, so stop polling.
		case serving == 0 || len(sim.RunningMachines()) < len(sim.NodeIDs):
			sim.killUnregistered(skipOneIn)
		case !sim.OneIn(skipOneIn):
			m := starting[sim.RandIntN(len(starting))]
			sim.Crash(m, world.KeepUnsyncedPrefix, "killed during bootstrap")
			sim.After(sim.RandDuration(10*time.Second), func() { sim.Start(m) })
		}
	})
}

// describeUnderReplicated describes an internal or auto-created partition with fewer than min(3,
// nodes) replicas, or returns "".
func (sim *simulation) describeUnderReplicated(image *metadata.Image) string {
	want := min(3, sim.Options.Nodes)
	for _, name := range clients.SortedKeys(image.Topics) {
		t := image.Topics[name]
		if !t.Internal && !strings.HasPrefix(name, autoTopicPrefix) {
			continue
		}
		for _, p := range t.Partitions {
			if n := len(p.Reassignment().Replicas); n < want {
				return fmt.Sprintf("%s-%d has %d replicas, want %d", name, p.Index, n, want)
			}
		}
	}
	return ""
}
