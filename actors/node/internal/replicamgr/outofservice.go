package replicamgr

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Loss is a replica on this node whose data cannot be used, and why.
type Loss struct {
	RaftGroup storage.RaftGroupID `json:"Shard"`
	Replica   storage.ReplicaID   `json:"Replica"`
	Topic     string              `json:"Topic"`
	Partition int32               `json:"Partition"`
	Cause     string              `json:"Cause"`
	Refused   string              `json:"Refused,omitempty"` // why no other replica takes its place, if none does
}

// outOfService are the replicas on this node that are out of service until others have taken their
// places.
type outOfService struct {
	mu  sync.Mutex
	all map[storage.ReplicaID]Loss
	new chan struct{} // holds a token after one was added
	// put are those of them that __meta refused to replace
	put map[storage.ReplicaID]putOff
}

// putOff is when __meta is asked again about a loss.
type putOff struct {
	until time.Time
	pause time.Duration
}

func newOutOfService() *outOfService {
	return &outOfService{all: make(map[storage.ReplicaID]Loss), new: make(chan struct{}, 1), put: make(map[storage.ReplicaID]putOff)}
}

// add reports whether the loss is news.
func (l *outOfService) add(loss Loss) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, known := l.all[loss.Replica]; known {
		return false
	}
	l.all[loss.Replica] = loss
	select {
	case l.new <- struct{}{}:
	default:
	}
	return true
}

// has reports whether a replica is out of service.
func (l *outOfService) has(r storage.ReplicaID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, ok := l.all[r]
	return ok
}

// list returns the outOfService in order of replica.
func (l *outOfService) list() []Loss {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := make([]Loss, 0, len(l.all))
	for _, r := range slices.Sorted(maps.Keys(l.all)) {
		list = append(list, l.all[r])
	}
	return list
}

// due returns those of the list about which __meta is to be asked.
func (l *outOfService) due(now time.Time) []Loss {
	list := l.list()
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(list, func(loss Loss) bool { return now.Before(l.put[loss.Replica].until) })
}

// putOff has __meta left alone with a loss that it refuses to replace, for longer each time: many
// would fill its log.
func (l *outOfService) putOff(r storage.ReplicaID, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	pause := min(replaceLatest, max(replaceLater, 2*l.put[r].pause))
	l.put[r] = putOff{now.Add(pause), pause}
}

// refused notes why a loss is not made good; false if that was known.
func (l *outOfService) refused(r storage.ReplicaID, why string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	loss, ok := l.all[r]
	if !ok || loss.Refused == why {
		return false
	}
	loss.Refused = why
	l.all[r] = loss
	return true
}

// settle forgets what another replica has taken the place of, or nobody asks for any more, and
// returns it.
func (l *outOfService) settle(i *metadata.Image) (over []storage.ReplicaID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for r, loss := range l.all {
		p := i.RaftGroup(loss.RaftGroup)
		if p == nil || !slices.ContainsFunc(p.Members(), func(m metadata.Replica) bool { return m.ID == r && !m.Lost }) {
			delete(l.all, r)
			delete(l.put, r)
			over = append(over, r)
		}
	}
	return over
}

// lose takes a replica out of service whose data cannot be used. Another one is to take its place.
func (hs *Hosting) lose(p metadata.PlacedReplica, cause error) {
	loss := Loss{p.Partition.RaftGroup, p.Replica.ID, p.Partition.Topic, p.Partition.Index, cause.Error(), ""}
	if hs.lost.add(loss) {
		hs.here.Log.Error("a replica is out of service and is replaced by a new one", "topic", loss.Topic, "partition", loss.Partition,
			"shard", loss.RaftGroup, "replica", loss.Replica, "error", cause)
	}
}

const (
	replaceAgain  = time.Second      // between two tries to have a lost replica replaced
	replaceLater  = 10 * time.Second // after a refusal
	replaceLatest = 10 * time.Minute // after many
)

// ReplaceLost has lost replicas replaced, until the node stops.
func (hs *Hosting) ReplaceLost() {
	for {
		wait := replaceLater
		for _, loss := range hs.lost.due(hs.here.Now()) {
			if !hs.replaceOne(loss) {
				wait = replaceAgain
			}
		}
		if hs.here.Wait(wait, hs.lost.new, hs.here.Stopping) == 1 {
			return
		}
	}
}

// replaceOne asks __meta for another replica in the place of one; false if no answer came. It does
// not ask while this one is needed: one that leaves would be given up for the asking, and deleted.
// An old image does not tell.
func (hs *Hosting) replaceOne(l Loss) bool {
	if !hs.upToDate.Load() {
		return false
	}
	if err := hs.needed(l); err != nil {
		hs.notReplaced(l, err)
		return !errors.Is(err, errNobodyLeads)
	}
	ctx, cancel := hs.here.Timeout(hs.here.Context, nodectx.CommandTimeout)
	defer cancel()
	r, err := hs.Submit.Submit(ctx, metadata.Command{ReplaceReplica: &metadata.ReplaceReplica{RaftGroup: l.RaftGroup, Replica: l.Replica}})
	switch {
	case err != nil:
		return false
	case r.Err != nil:
		hs.lost.putOff(l.Replica, hs.here.Now())
		hs.notReplaced(l, r.Err)
	default:
		hs.here.Log.Warn("a lost replica is replaced", "topic", l.Topic, "partition", l.Partition, "replica", l.Replica)
	}
	return true
}

var (
	errNobodyLeads = errors.New("nobody else is known to lead the partition, who could tell that it is not needed")
	errNeeded      = errors.New("it may hold what is nowhere else: without it no majority is in sync. Bring all nodes up; if that does not help, see troupe cluster recover --lost \"\"")
)

// needed tells why a replica may not be given up now, nil if it may. Of two, one with a log is
// enough, or neither would ever be replaced. Of more it takes a majority in sync without it, which
// has all that was acknowledged: another one may be down, and far behind.
func (hs *Hosting) needed(l Loss) error {
	i := hs.here.Image()
	p := i.RaftGroup(l.RaftGroup)
	if p == nil {
		return nil
	}
	if err := i.CheckReplaceable(p, l.Replica); err != nil {
		return err
	}
	if len(p.CurrentVoters()) < 3 {
		return nil
	}
	switch spared, known := hs.Membership.IsReplicaExpendable(l.RaftGroup); {
	case !known:
		return errNobodyLeads
	case !spared:
		return errNeeded
	}
	return nil
}

// notReplaced notes why a loss is not made good.
func (hs *Hosting) notReplaced(l Loss, why error) {
	if hs.lost.refused(l.Replica, why.Error()) {
		hs.here.Log.Error("a lost replica is not replaced", "topic", l.Topic, "partition", l.Partition, "replica", l.Replica, "error", why)
	}
}

// sweepAgain is the pause before another try to have the metadata confirm that this node is a
// member.
const sweepAgain = time.Second

// Sweep deletes what lies on this disk of replicas that were placed elsewhere or replaced while the
// node was away. What there is to delete an old image does not tell: the metadata has to answer
// first, however long that takes, and a node that it refuses ends.
func (hs *Hosting) Sweep() {
	hs.sweepBy(func(ctx context.Context) (metadata.Result, error) {
		return hs.Submit.Submit(ctx, metadata.Command{RegisterNode: &metadata.RegisterNode{Node: hs.Describe()}})
	})
}

func (hs *Hosting) sweepBy(register func(context.Context) (metadata.Result, error)) {
	for !hs.here.Stopped() {
		ctx, cancel := hs.here.Timeout(hs.here.Context, nodectx.CommandTimeout)
		r, err := register(ctx)
		cancel()
		switch {
		case err != nil:
			hs.here.Sleep(sweepAgain)
		case r.Err != nil:
			hs.here.FatalUnlessStopping(r.Err)
			return
		default:
			hs.sweepAt.Store(r.Index)
			hs.here.ImageChanged.Fire()
			return
		}
	}
}

// buried returns what deletes the suspect replicas that an image does not know any more, in which
// others have taken their places. The caller knows that the image is not old.
func (hs *Hosting) buried(i *metadata.Image) []storage.Append {
	suspect := hs.Disk.SuspectReplicas()
	if len(suspect) == 0 {
		return nil
	}
	health.ForEachPartition(i, func(p *metadata.Partition) {
		for _, m := range p.Members() {
			delete(suspect, m.ID)
		}
	})
	hs.replicas.Each(func(ref *replica.Ref) { delete(suspect, ref.Replica) })
	var removes []storage.Append
	for _, r := range slices.Sorted(maps.Keys(suspect)) {
		removes = append(removes, storage.Append{State: storage.State{RaftGroup: metadata.MetaRaftGroup, Replica: r}, Remove: true})
	}
	return removes
}

// neverOpened returns what deletes those of some replicas that lie on disk and do not run: they
// were found damaged when they were to be opened, so nobody stops them. The caller knows that
// nobody asks for them any more.
func (hs *Hosting) neverOpened(over []storage.ReplicaID) (removes []storage.Append) {
	if len(over) == 0 {
		return nil
	}
	states, err := hs.Disk.Replicas()
	if err != nil {
		return nil // the next start sweeps the disk
	}
	for _, s := range states {
		runs := func(ref *replica.Ref) bool { return ref.Replica == s.Replica }
		if slices.Contains(over, s.Replica) && !slices.ContainsFunc(hs.replicas.All(), runs) {
			removes = append(removes, storage.Append{State: storage.State{RaftGroup: s.RaftGroup, Replica: s.Replica}, Remove: true})
		}
	}
	return removes
}

// swept returns what deletes the replicas on disk that an image does not know here. The caller
// knows that the image is not old. Of which shard a suspect replica is, the disk does not tell: it
// is deleted by its id.
func (hs *Hosting) swept(placed map[storage.RaftGroupID]metadata.PlacedReplica) []storage.Append {
	here := make(map[storage.ReplicaID]bool, len(placed))
	for _, p := range placed {
		here[p.Replica.ID] = true
	}
	for _, h := range hs.replicas.now().byRaftGroup {
		here[h.ref.Replica] = true
	}
	var removes []storage.Append
	states, err := hs.Disk.Replicas()
	if err != nil {
		return nil
	}
	for _, s := range states {
		if !here[s.Replica] {
			removes = append(removes, storage.Append{State: storage.State{RaftGroup: s.RaftGroup, Replica: s.Replica}, Remove: true})
		}
	}
	suspect := hs.Disk.SuspectReplicas()
	for _, r := range slices.Sorted(maps.Keys(suspect)) {
		if !here[r] {
			removes = append(removes, storage.Append{State: storage.State{RaftGroup: metadata.MetaRaftGroup, Replica: r}, Remove: true})
		}
	}
	return removes
}
