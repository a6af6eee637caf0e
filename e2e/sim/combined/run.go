package combined

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/mirror/diff"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Acknowledged is the key of the number of acknowledged records in the result of Run.
const Acknowledged = "acknowledged records"

const (
	// recoveryBound is the time without faults within which every operation must succeed.
	recoveryBound = 90 * time.Second
	// maxFinalPhase bounds the completion of all actors and the final checks.
	maxFinalPhase = 30 * time.Minute
)

// actor repeats an action at random intervals.
type actor struct {
	name     string
	interval time.Duration // maximum at TimeScale 1
	// pauses is set if the operator stops the actor for a planned promotion.
	pauses bool
	act    func(*scenario)
}

var allActors = []actor{
	{name: "producer", interval: 3 * time.Second, pauses: true, act: (*scenario).produce},
	{name: "transactions", interval: 5 * time.Second, pauses: true, act: (*scenario).transact},
	{name: "consumers", interval: 4 * time.Second, pauses: true, act: (*scenario).consume},
	{name: "admin", interval: 8 * time.Second, pauses: true, act: (*scenario).administer},
	{name: "auditor", interval: 10 * time.Second, act: (*scenario).auditRandomLog},
	{name: "intruder", interval: 2 * time.Second, act: (*scenario).intrudeStandby},
	{name: "backups", interval: 30 * time.Second, act: (*scenario).backUp},
	{name: "restores", interval: 40 * time.Second, act: (*scenario).restore},
	{name: "disk-copies", interval: 150 * time.Second, act: (*scenario).runDiskCopy},
	{name: "mirror", interval: 10 * time.Second, act: (*scenario).operateMirror},
	{name: "faults", interval: 40 * time.Second, act: (*scenario).injectFault},
}

// ActorNames lists the actors. The plan index of the first is -1, that of the second -2, and so on.
func ActorNames() (names []string) {
	for _, a := range allActors {
		names = append(names, a.name)
	}
	return names
}

// scenario is the state of a run. All of its methods that block run as tasks of the client process.
type scenario struct {
	*world.World
	primary, standby *cluster
	clusters         []*cluster // includes disk copies and restored clusters
	outcomes         map[string]int
	lastID           int

	topics           []*topic
	groups           []*group
	acls             []metadata.ACL // requested for users
	defaultRetention time.Duration  // lower bound on the primary

	faults     disturbance
	outages    disturbance // of one node of three, which must not affect replicated topics
	linkFaults int         // between the clusters

	backupRetention time.Duration
	damaged         bool // a backup object was deleted

	mirrorCreated, mirrorPromoted bool
	blockers                      diff.List // of the latest blocked promotion

	running   int  // actors
	busy      int  // actions of the actors that pause
	paused    bool // for a planned promotion
	comparing bool // no fault may begin
	stopping  bool
}

// Run runs the scenario with w as the primary cluster, and returns the number of completed
// operations by type. It reports violations to w.
func Run(w *world.World) map[string]int {
	s := newScenario(w)
	return s.run(s.direct, maxFinalPhase)
}

// run starts both clusters and calls direct in a task, which may exceed the duration of the simulation by overtime.
func (s *scenario) run(direct func(), overtime time.Duration) map[string]int {
	defer func() {
		for _, c := range s.clusters {
			for _, m := range c.RunningMachines() {
				m.Process.Kill()
				m.Process = nil
			}
		}
	}()

	s.primary.startAll()
	s.standby.startAll()

	finished := false
	s.After(0, func() {
		s.spawn(func() {
			direct()
			finished = true
		})
	})

	for deadline := s.Now.Plus(s.Options.Duration + overtime); !finished && !s.Stopped; {
		s.Run(s.Now.Plus(time.Second))
		if s.Now > deadline {
			s.ReportViolation(world.Converges, "%d actors or the final checks did not finish", s.running)
		}
	}
	return s.outcomes
}

func newScenario(w *world.World) *scenario {
	s := &scenario{World: w, outcomes: make(map[string]int), defaultRetention: forever}
	w.TimeScale = min(w.TimeScale, 3) // Timeouts and retention periods do not scale.
	s.backupRetention = pick(s, []time.Duration{45 * time.Second, 3 * time.Minute, forever})
	s.groups = []*group{s.newGroup(false), s.newGroup(false), s.newGroup(s.OneIn(2))}

	w.Name = "a"
	w.ExactClocks = !s.OneIn(4)
	w.Settings = s.commonSettings()
	s.primary = newCluster(w)
	s.clusters = append(s.clusters, s.primary)
	s.standby = s.addCluster("b", pick(s, []int{1, 3}), maps.Clone(w.Settings))
	s.standby.MirrorSource = s.dial

	// The standby has already cloned the settings, so only the primary creates backups.
	maps.Copy(w.Settings, map[string]string{
		"backup.enable": "true", "backup.interval.ms": strconv.Itoa(30_000 * w.TimeScale),
		"backup.retention.ms": milliseconds(s.backupRetention), "backup.topics": originalPrefix + "*",
	})
	return s
}

func (s *scenario) commonSettings() map[string]string {
	return map[string]string{
		"object.store.url": "sim://bucket", "object.store.request.timeout.ms": "3000",
		"remote.log.manager.task.interval.ms": "3000", "log.retention.check.interval.ms": "4000",
		"log.cleaner.backoff.ms": "2000", "log.retention.ms": "-1",
		"transaction.state.log.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":           "User:" + superuser, "allow.everyone.if.no.acl.found": strconv.FormatBool(s.OneIn(2)),
	}
}

// addCluster returns a cluster that is not started.
func (s *scenario) addCluster(name string, nodes int, settings map[string]string) *cluster {
	c := newCluster(s.NewCluster(name, nodes, settings))
	c.ExactClocks = s.ExactClocks
	c.Registry = s.Registry
	s.clusters = append(s.clusters, c)
	return c
}

// direct runs the actors for the duration of the simulation, and then the final checks.
func (s *scenario) direct() {
	if s.Settings["allow.everyone.if.no.acl.found"] == "false" {
		grant := topicACL("*", "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow)
		s.eventually("create an ACL", func() error { return s.primary.createACL(grant) })
	}

	s.createTopic()
	s.createTopic()

	stop := make(chan struct{})
	actors := allActors
	if s.hasRegistry() {
		actors = append(slices.Clip(actors), schemaActor)
	}
	for i, a := range actors {
		if !s.IsExcluded(-1 - i) {
			s.running++
			s.spawn(func() { s.repeat(a, stop) })
		}
	}

	s.sleep(s.Options.Duration)
	close(stop)
	s.await(func() bool { return s.running == 0 && s.healthyFor() > 0 })
	s.tracef("all faults healed")

	s.stopping = true
	s.finishBackups()
	s.finishMirror()
	for _, t := range s.liveTopics(anyTopic) {
		for _, l := range t.logs {
			s.eventually("write and read a topic", func() error { return s.writeAndAudit(l) })
		}
	}
}

func (s *scenario) repeat(a actor, stop <-chan struct{}) {
	defer func() { s.running-- }()

	runtime := world.Runtime{Process: s.Clients}
	maxPause := a.interval * time.Duration(s.TimeScale)
	for runtime.Wait(1+s.RandDuration(maxPause), stop) < 0 {
		switch {
		case !a.pauses:
			a.act(s)
		case !s.paused:
			s.busy++
			a.act(s)
			s.busy--
		}
	}
}

func (s *scenario) spawn(f func()) { world.Runtime{Process: s.Clients}.Go(f) }

func (s *scenario) sleep(d time.Duration) { world.Runtime{Process: s.Clients}.Wait(d) }

func (s *scenario) sleepUpTo(d time.Duration) { s.sleep(time.Millisecond + s.RandDuration(d)) }

func (s *scenario) await(condition func() bool) {
	for !condition() {
		s.sleep(200 * time.Millisecond)
	}
}

// eventually retries f until it succeeds. It reports a violation if f fails for recoveryBound
// without a fault.
func (s *scenario) eventually(action string, f func() error) {
	for began, backoff := s.Now, 200*time.Millisecond; ; backoff = min(2*backoff, 8*time.Second) {
		err := f()
		if err == nil {
			return
		}

		s.tracef("failed to %s: %v", action, err)
		if min(s.healthyFor(), time.Duration(s.Now-began)) > recoveryBound {
			s.ReportViolation(world.Converges, "cannot %s within %s without faults: %v", action, recoveryBound, err)
		}
		s.sleepUpTo(backoff)
	}
}

func (s *scenario) tracef(format string, a ...any) { s.RecordEvent(s.Clients, format, a...) }

func (s *scenario) nextID() int {
	s.lastID++
	return s.lastID
}

// latestClock returns an upper bound of the wall clocks of all nodes.
func (s *scenario) latestClock() world.Instant {
	var skew time.Duration
	for _, c := range s.clusters {
		skew = max(skew, c.maxSkew)
	}
	return s.Now.Plus(skew)
}

func pick[T any](s *scenario, all []T) T { return all[s.RandIntN(len(all))] }

func anyTopic(*topic) bool { return true }

// isOriginal reports whether applications created t. Only these topics are mirrored and backed up.
func isOriginal(t *topic) bool { return t.replicas > 0 }

func (s *scenario) liveTopics(matches func(*topic) bool) []*topic {
	return slices.DeleteFunc(slices.Clone(s.topics), func(t *topic) bool { return t.deleted || !matches(t) })
}

// randomLog returns nil if no topic matches.
func (s *scenario) randomLog(matches func(*topic) bool) *log {
	topics := s.liveTopics(matches)
	if len(topics) == 0 {
		return nil
	}
	return pick(s, pick(s, topics).logs)
}
