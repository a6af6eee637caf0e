package combined

import (
	"maps"
	"time"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	day  = 24 * time.Hour
	week = 7 * day

	// maxIdleTime is the longest time that the scenario skips at once.
	maxIdleTime = day
	// bucketIdleTime is the time without bucket requests after which uploads and backups have finished.
	bucketIdleTime = 300 * time.Millisecond
	// maxBucketWait bounds the wait for an idle bucket. A backup retries while a partition is unavailable.
	maxBucketWait = time.Minute
)

// agingActors act between the idle periods. The interval is the mean time between two actions.
var agingActors = []struct {
	name     string
	interval time.Duration
	act      func(*aging)
}{
	{"auditor", day, (*aging).auditTimeLimits},
	{"producers", 0, (*aging).produceAll},
	{"consumers", 0, (*aging).advanceGroup},
	{"share-consumers", day, (*aging).consumeQueue},
	{"batch-jobs", 2 * day, (*aging).runBatchJob},
	{"admin", 4 * day, (*aging).replaceTemporaryTopic},
	{"restores", 2 * week, (*aging).rehearseRestore},
	{"operator", 5 * day, (*aging).operate},
}

// AgingActorNames is like ActorNames for RunAging.
func AgingActorNames() (names []string) {
	for _, a := range agingActors {
		names = append(names, a.name)
	}
	return names
}

// aging is the state of RunAging. One task runs all actors, so no request is in flight while time is skipped.
type aging struct {
	*scenario
	streams   []*stream // one per profile, followed by the temporary topic
	queue     *log      // consumed by both groups
	consumers *group
	workers   *group         // a share group
	accepted  map[int64]bool // offsets that the share group has completed
	leftovers []leftover
	growth    growth
}

// RunAging is like Run, but simulates months with default time limits by skipping idle time. It
// promotes the mirror only at the end.
func RunAging(w *world.World) map[string]int {
	s := &scenario{World: w, outcomes: make(map[string]int), defaultRetention: week}
	w.Name = "a"
	w.ExactClocks = true
	if w.Options.Nodes > replicationFactor {
		w.Racks = replicationFactor
	}
	w.Settings = map[string]string{
		"object.store.url": "sim://bucket", "transaction.state.log.num.partitions": "1",
		"share.coordinator.state.topic.num.partitions": "1",
	}

	s.primary = newCluster(w)
	s.clusters = append(s.clusters, s.primary)
	s.standby = s.addCluster("b", 1, maps.Clone(w.Settings))
	s.standby.MirrorSource = s.dial

	// The standby has already cloned the settings, so only the primary creates backups.
	w.Settings["backup.enable"] = "true"

	a := &aging{scenario: s, consumers: s.newGroup(false), workers: s.newGroup(true), accepted: make(map[int64]bool)}
	return s.run(a.direct, week)
}

func (a *aging) direct() {
	a.setUp()

	for a.Now < world.Instant(a.Options.Duration) {
		for i, actor := range agingActors {
			if !a.IsExcluded(-1-i) && a.isDue(actor.interval) {
				actor.act(a)
			}
		}
		a.idle(a.RandDuration(maxIdleTime))
		a.sampleState()
	}

	a.auditTimeLimits()
	a.checkGrowth()
	a.stopping = true
	a.rehearseRestore()
	a.deleteTemporaryTopic()
	a.finishMirror()
}

func (a *aging) setUp() {
	a.eventually("form the cluster", a.checkStable)
	for _, p := range profiles {
		a.createStream(p.name, p)
	}

	a.queue = a.streams[0].logs[0]
	a.queue.commits = append(a.queue.commits, &offsetCommit{
		attempt: attempt{sentAt: a.Now, ackedAt: never}, group: a.workers, offset: 0,
	})
	a.eventually("create a share group", func() error { return a.primary.commit(a.workers, a.queue.Key, 0) })

	o := metadata.MirrorOptions{
		Topics: originalPrefix + "-.*", Groups: ".*", FollowLogStart: a.OneIn(2), ReplicationFactor: 1,
	}
	a.eventually("create the mirror", func() error { return a.standby.createMirror(o) })
	a.mirrorCreated = true
}

// isDue decides whether an action with the given mean interval precedes the next idle period.
func (a *aging) isDue(interval time.Duration) bool { return a.RandDuration(interval) < maxIdleTime/2 }

// idle skips the time d, and then runs the periodic tasks that have become due.
func (a *aging) idle(d time.Duration) {
	a.awaitIdleBucket()
	a.Skip(d)
	a.sleep(time.Second)
	a.outcomes["idle periods"]++
}

func (a *aging) awaitIdleBucket() {
	for requests, end := -1, a.Now.Plus(maxBucketWait); requests != a.Bucket.Requests && a.Now < end; {
		requests = a.Bucket.Requests
		a.sleep(bucketIdleTime)
	}
}

// rehearseRestore restores a topic from a scheduled backup of the last week, verifies the copy and deletes it.
func (a *aging) rehearseRestore() {
	t := pick(a.scenario, a.streams[:len(profiles)]).topic
	a.restoreTopic(t, backup.Selector{
		ClusterID: a.image().BucketOwnerID(), Topic: t.name,
		Before: a.Now.Time().Add(-a.RandDuration(min(week, time.Duration(a.Now)/2))),
	})

	for _, restored := range a.liveTopics(isRestored) {
		a.deleteTopic(restored)
	}
}

// image returns the newest metadata of the primary.
func (a *aging) image() *metadata.Image { return a.primary.Checks.LatestImage }
