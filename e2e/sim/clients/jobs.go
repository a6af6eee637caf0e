package clients

import (
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// The share group of a world takes jobs. Some are for later, and of those that are given up dead
// letters are written.
const (
	shareGroup     = "sharers"
	jobsTopic      = "jobs"
	lettersTopic   = "dlq.jobs"
	jobsPartitions = 2
	latest         = 20 * time.Second // from when a job is sent until it is to be done
	lockedFor      = 4 * time.Second
)

// JobsPlans are the topics of that group.
var JobsPlans = []TopicPlan{
	{Name: jobsTopic, Partitions: jobsPartitions, Apart: true},
	{Name: lettersTopic, Partitions: 1, Apart: true, Configs: map[string]string{"errors.deadletterqueue.group.enable": "true"}},
}

// JobsSettings let a member have a record for as long as a client thinks, or a little longer.
var JobsSettings = map[string]string{
	"group.share.record.lock.duration.ms":     strconv.Itoa(int(lockedFor.Milliseconds())),
	"group.share.min.record.lock.duration.ms": "1000",
}

// sharerSettings are those of the group.
var sharerSettings = map[string]string{
	"share.auto.offset.reset":                   "earliest",
	"troupe.share.delivery.time.enable":         "true",
	"errors.deadletterqueue.topic.name":         lettersTopic,
	"errors.deadletterqueue.copy.record.enable": "true",
}

// taken is a job that a member was given.
type taken struct {
	by         string
	at         Partition
	offset     int64
	asked, got world.Instant
	count      int16 // of its deliveries
}

// job is what is known of one.
type job struct {
	had  []taken
	said map[string]bool // who has said that it is done, or will never be
	over world.Instant   // since when that counts, if it is known to
	done bool            // it was accepted
	// how often it was delivered for sure, and when somebody was told so last
	counted  int
	released world.Instant
}

// place is where a job is in the log.
type place struct {
	Partition
	offset int64
}

// jobs are the books of the share group.
type jobs struct {
	open  bool // the group has its settings
	due   map[string]time.Time
	all   map[place]*job
	asked attempts
}

func (j *jobs) at(p Partition, offset int64) *job {
	if j.all[place{p, offset}] == nil {
		j.all[place{p, offset}] = &job{said: make(map[string]bool)}
	}
	return j.all[place{p, offset}]
}

// took holds what a member was given against what is known.
func (j *jobs) took(w *Load, t taken, value string) {
	is := j.at(t.at, t.offset)
	if due := j.due[value]; due.After(w.Now.Time().Add(w.strayed)) {
		w.ReportViolation(world.ExclusiveOwnership, "%s is given the record at %s-%d offset %d, which is due in %s; clocks were wrong by up to %s", t.by, t.at.Topic, t.at.Number, t.offset,
			due.Sub(w.Now.Time()), w.strayed)
	}
	if is.over > 0 && t.asked > is.over {
		w.ReportViolation(world.ExclusiveOwnership, "%s is given the record at %s-%d offset %d, which was done with at %s (accepted: %v)", t.by, t.at.Topic, t.at.Number, t.offset, is.over.Time(), is.done)
	}
	is.had = append(is.had, t)
}

// says notes that a member is about to say what became of a job.
func (j *jobs) says(t taken, v sharedelivery.Verdict) {
	if v != sharedelivery.Release {
		j.at(t.at, t.offset).said[t.by] = true
	}
}

// judged notes that this counts. If the member had the job for too long, that may be because it was
// done with by somebody else before.
func (j *jobs) judged(w *Load, t taken, v sharedelivery.Verdict, asked world.Instant) {
	is := j.at(t.at, t.offset)
	if v == sharedelivery.Release {
		j.released(w, t)
	}
	if v == sharedelivery.Release || len(is.said) > 1 || w.Now >= t.asked.Plus(lockedFor) {
		return
	}
	for _, o := range is.had {
		if o.by != t.by && o.asked > t.got && o.got < asked {
			w.ReportViolation(world.ExclusiveOwnership, "%s has the record at %s-%d offset %d, and so has %s", t.by, t.at.Topic, t.at.Number, t.offset, o.by)
		}
	}
	is.over, is.done = w.Now, v == sharedelivery.Accept
}

// JobProducer sets up the share group, and sends it jobs.
func JobProducer(c *Client) {
	w := c.World
	for !w.Quiet && !c.setUp() {
		c.SleepUpTo(w.Think())
	}
	for w.jobs.open = true; !w.Quiet; c.SleepUpTo(w.Think()) {
		p := &sending{at: Partition{jobsTopic, int32(w.RandIntN(jobsPartitions))}}
		var records []batch.Record
		for range 1 + w.RandIntN(4) {
			w.values++
			r := batch.Record{Timestamp: w.Now.Time().UnixMilli(), Value: []byte(c.name + "-" + strconv.Itoa(w.values))}
			if w.OneIn(3) {
				due := w.Now.Time().Add(w.RandDuration(latest)).Truncate(time.Millisecond)
				w.jobs.due[string(r.Value)] = due
				r.Headers = []batch.Header{{Key: sharepartition.TimeHeader, Value: strconv.AppendInt(nil, due.UnixMilli(), 10)}}
			}
			records = append(records, r)
		}
		if p.batch = w.compressed(batch.Build(records)); c.Ship(p) {
			c.Outcome(p)
		}
	}
}

// setUp gives the share group its settings.
func (c *Client) setUp() bool {
	r := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r.Version = 1
	of := kmsg.NewIncrementalAlterConfigsRequestResource()
	of.ResourceType, of.ResourceName = kmsg.ConfigResourceTypeGroupConfig, shareGroup
	for _, name := range SortedKeys(sharerSettings) {
		s := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		s.Name, s.Value = name, kmsg.StringPtr(sharerSettings[name])
		of.Configs = append(of.Configs, s)
	}
	r.Resources = append(r.Resources, of)
	resp, err := c.Request(c.RandomNode(), r)
	if err != nil {
		return false
	}
	code := resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode
	if code == kerr.UnsupportedVersion.Code {
		c.upgradeFeatureLevel()
	}
	return code == 0
}

// Shared checks the share group, once everything is at rest: what nobody has done is done now, and
// of what was given up there is a letter.
func (w *Load) Shared() {
	if w.jobs == nil || !w.jobs.open {
		return
	}
	reason := "nobody was asked"
	w.After(time.Millisecond, func() {
		w.Spawn("last", func(c *Client) {
			s := &sharer{Client: c, id: c.name, session: make(map[metadata.NodeID]int32), diligent: true}
			for reason = s.left(); reason != ""; reason = s.left() {
				if s.heartbeat() {
					s.round()
				}
				c.SleepUpTo(time.Second)
			}
			s.leave(true)
		})
	})
	within := Resting + w.strayed // a job is due by the clock of a node, which may be behind
	for deadline := w.Now.Plus(within); reason != "" && !w.Stopped && w.Now < deadline; {
		w.Run(w.Now.Plus(time.Second))
	}
	if reason != "" {
		w.ReportViolation(world.ExclusiveOwnership, "%s after everything is healed: %s", within, reason)
	}
}

// left tells of a job that is neither done nor has a dead letter, and holds the letters against
// what was done.
func (s *sharer) left() (reason string) {
	w, letters := s.World, make(map[string]bool)
	for _, l := range s.allCommitted(Partition{lettersTopic, 0}) {
		letters[l.Value] = true
	}
	for n := range int32(jobsPartitions) {
		p := Partition{jobsTopic, n}
		for _, r := range s.allCommitted(p) {
			switch is := w.jobs.at(p, r.Offset); {
			case letters[r.Value] && is.done:
				w.ReportViolation(world.ExclusiveOwnership, "%s-%d offset %d was accepted, and there is a dead letter of it", p.Topic, n, r.Offset)
			case !letters[r.Value] && !is.done && (is.over > 0 || len(is.said) == 0):
				reason = "nothing became of " + r.Value + " in " + p.Topic + "-" + strconv.Itoa(int(n)) + " at offset " + strconv.FormatInt(r.Offset, 10)
			}
		}
	}
	return reason
}
