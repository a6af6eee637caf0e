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

// autoTopics begins the names of topics that are created by being asked for.
const autoTopics = "auto"

// impatient is a client that comes while the cluster forms: it has topics created by asking for
// them, that of the groups too, wherever somebody answers.
func impatient(c *clients.Client) {
	w := c.World
	for n := 0; !w.Stopping; n++ {
		c.Send(c.RandomNode(), asksFor(fmt.Sprintf("%s%d", autoTopics, w.RandIntN(3))))
		r := kmsg.NewPtrFindCoordinatorRequest()
		r.Version, r.CoordinatorKey = 3, clients.GroupName
		c.Send(c.RandomNode(), r)
		if n < 500 {
			c.Wait(w.RandDuration(40 * time.Millisecond))
			continue
		}
		c.SleepUpTo(10 * w.ThinkTime())
	}
}

// asksFor is a Metadata request that creates a topic.
func asksFor(topic string) *kmsg.MetadataRequest {
	r := kmsg.NewPtrMetadataRequest()
	r.Version, r.AllowAutoTopicCreation = 12, true
	t := kmsg.NewMetadataRequestTopic()
	t.Topic = &topic
	r.Topics = append(r.Topics, t)
	return r
}

// birth starts the machines of a young cluster over some time, and has some of them end in the
// middle of it.
func (w *scene) birth() {
	w.Spawn("impatient", impatient)
	for _, id := range w.NodeIDs {
		m := w.Machines[id]
		w.After(w.RandDuration(8*time.Second), func() { w.Start(m) })
	}
	w.killUnregistered(4)
}

// killUnregistered has one node end that does not serve clients yet, when the first one does: it is
// a founder, and no member that anybody counts. Some worlds do without.
func (w *scene) killUnregistered(outOf int) {
	w.After(time.Millisecond, func() {
		open, late := 0, []*world.Machine(nil)
		for _, m := range w.RunningMachines() {
			if m.Process.Serving {
				open++
			} else {
				late = append(late, m)
			}
		}
		switch {
		case w.Healed || open > 0 && len(late) == 0:
		case open == 0 || len(w.RunningMachines()) < len(w.NodeIDs):
			w.killUnregistered(outOf)
		case !w.OneIn(outOf):
			m := late[w.RandIntN(len(late))]
			w.Crash(m, world.KeepUnsyncedPrefix, "it is killed while the cluster forms")
			w.After(w.RandDuration(10*time.Second), func() { w.Start(m) })
		}
	})
}

// thin tells which topic that nobody gave a number of replicas has fewer than it should: three, or
// one on each node if there are fewer.
func (w *scene) thin(image *metadata.Image) string {
	want := min(3, w.Options.Nodes)
	for _, name := range clients.SortedKeys(image.Topics) {
		t := image.Topics[name]
		if !t.Internal && !strings.HasPrefix(name, autoTopics) {
			continue
		}
		for _, p := range t.Partitions {
			if n := len(p.Reassignment().Replicas); n < want {
				return fmt.Sprintf("%s-%d has %d replicas, and should have %d", name, p.Index, n, want)
			}
		}
	}
	return ""
}
