package combined

import (
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

const (
	maxFaultDuration  = 20 * time.Second
	maxOutageDuration = 2 * time.Minute
)

// disturbance tracks the faults of one severity.
type disturbance struct {
	active  int
	endedAt world.Instant
}

// absentFor returns the time since the last fault ended.
func (d disturbance) absentFor(now world.Instant) time.Duration {
	if d.active > 0 {
		return 0
	}
	return time.Duration(now - d.endedAt)
}

// healthyFor returns the time for which all nodes, networks and the bucket have worked.
func (s *scenario) healthyFor() time.Duration {
	return min(s.faults.absentFor(s.Now), s.outages.absentFor(s.Now))
}

// hold counts a fault as active for the duration d, and then calls end.
func (s *scenario) hold(kind *disturbance, d time.Duration, description string, end func()) {
	s.tracef("FAULT for %s: %s", d.Round(time.Millisecond), description)
	kind.active++
	s.After(d, func() {
		end()
		kind.active--
		kind.endedAt = s.Now
	})
}

// injectFault starts a crash, a power loss, the isolation or a long outage of a node, an
// unreachable source or failing bucket requests, or deletes a backup object. Faults can overlap.
// Clock skew is instead chosen for the whole run.
func (s *scenario) injectFault() {
	if s.comparing {
		return
	}

	c := pick(s, []*cluster{s.primary, s.standby})
	d := s.RandDuration(maxFaultDuration)
	m := pick(s, c.Members())
	name := c.Name + "/" + m.Name()

	switch n := s.RandIntN(10); {
	case n < 2:
		c.Crash(m, pick(s, []world.CrashMode{world.LoseUnsynced, world.KeepUnsyncedPrefix}), "crash")
		s.hold(&s.faults, d, name+" is down", func() { c.Start(m) })
	case n == 2:
		for _, m := range c.Members() {
			c.Crash(m, world.LoseUnsynced, "power failure")
		}
		s.hold(&s.faults, d, c.Name+" has no power", c.startAll)
	case n < 5:
		heal := c.Isolate(m.ID)
		s.hold(&s.faults, d, name+" is isolated from its peers", func() {
			// A TCP connection cannot lose messages and remain open, even after a brief isolation.
			c.ResetConnections(m.ID)
			heal()
		})
	case n == 5:
		s.linkFaults++
		s.hold(&s.faults, d, "the standby cannot reach the primary", func() { s.linkFaults-- })
	case n < 8:
		s.Bucket.FaultPermille = 50 + s.RandIntN(400)
		s.hold(&s.faults, d, "bucket requests fail or stall", func() { s.Bucket.FaultPermille = 0 })
	case n == 8 && len(c.NodeIDs) >= 3 && s.outages.active == 0:
		c.Crash(m, world.LoseUnsynced, "outage")
		s.hold(&s.faults, 0, name+" fails", func() {})
		s.hold(&s.outages, s.RandDuration(maxOutageDuration), name+" remains down", func() { c.Start(m) })
	case n == 9 && s.OneIn(3):
		s.damageBackup()
	}
}

// runDiskCopy starts a copy of the primary's disks while the primary runs. The copy deletes its
// topics and records and creates backups. None of this may affect the primary.
func (s *scenario) runDiskCopy() {
	var disks []memory.Backup
	for _, m := range s.primary.Members() {
		disks = append(disks, m.Disk.Store.Backup())
	}

	claim := s.primary.Checks.LatestImage.Bucket.Claim.Sequence
	topics := s.liveTopics(isOriginal)
	s.sleepUpTo(30 * time.Second)
	// A copy of a block device has the identity of the original. Unless it is marked or the
	// original has written a later claim, it is indistinguishable from a restart (see invariant
	// 19).
	marked := s.OneIn(3)
	sameIdentity := s.OneIn(2) && (marked || s.primary.Checks.LatestImage.Bucket.Claim.Sequence >= claim+3)

	c := s.addCluster(fmt.Sprint("copy", s.nextID()), len(disks), s.primary.Settings)
	defer c.discard()
	for i, m := range c.Members() {
		m.Disk.Store.RestoreBackup(disks[i])
		if sameIdentity {
			m.Disk.ID = s.primary.Machines[m.ID].Disk.ID
		}
		m.MayExit = true
		if marked {
			if _, err := storage.MarkRestored(m.Disk.Store, s.Random.Uint64()); err != nil {
				return // The node had never started.
			}
			m.Disk.Store.Reopen()
		}
	}

	c.ResetHistory()
	s.tracef("start %s, marked as restored: %t, same identity: %t", c.Name, marked, sameIdentity)
	c.startAll()

	for range 4 {
		s.sleepUpTo(15 * time.Second)
		s.misuse(c, topics)
	}
	s.sleepUpTo(15 * time.Second)
	s.outcomes["disk copies"]++
}

func (s *scenario) misuse(c *cluster, topics []*topic) {
	if len(topics) == 0 || s.OneIn(4) {
		_, err := c.createBackup(false)
		s.tracef("back up %s: %v", c.Name, err)
		return
	}

	if t := pick(s, topics); s.OneIn(2) {
		s.tracef("delete %s on %s: %v", t.name, c.Name, c.deleteTopic(t.name))
	} else {
		s.tracef("trim %s on %s: %v", t.name, c.Name, c.deleteRecords(pick(s, t.logs).Key, -1))
	}
}
