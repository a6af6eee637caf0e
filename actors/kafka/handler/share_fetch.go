package handler

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/protocol"
)

// Version notes
//
//	1  the first that is stable; sizes in records
//	2  no more records than asked for (KIP-1206), renewal (KIP-1222)

// shareFetch takes what a member says of records that it has, and gives it more.
func (s *shareSessions) fetch(c *Call) {
	f := &shareFetching{sessions: s, reporting: reporting{call: c, shares: s.shares}, request: c.Body.(*kmsg.ShareFetchRequest)}
	if err := f.open(); err != nil {
		r := f.request.ResponseKind().(*kmsg.ShareFetchResponse)
		r.ErrorCode, r.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
		c.Respond(r)
		return
	}
	c.Go(f.run)
}

// shareFetching is a ShareFetch on its way.
type shareFetching struct {
	reporting
	sessions *shareSessions
	request  *kmsg.ShareFetchRequest
	session  *shareSession
	reads    []sharedPartition
	advanced <-chan struct{}
}

// limitedRecords is the mode of who wants no more records than it says.
const limitedRecords = 1

// open finds or makes the session that the request belongs to.
func (f *shareFetching) open() (err *protocol.Error) {
	r := f.request
	var more, less []sharedPartition
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			more = append(more, sharedPartition{t.TopicID, p.Partition})
			f.add(more[len(more)-1], p.AcknowledgementBatches)
		}
	}
	for _, t := range r.ForgottenTopicsData {
		for _, p := range t.Partitions {
			less = append(less, sharedPartition{t.TopicID, p})
		}
	}
	if err := f.check(r.GroupID, r.MemberID, r.IsRenewAck); err != nil {
		return err
	}
	f.sessions.watch(f.call)
	switch {
	case r.ShareSessionEpoch != newShareSession:
		f.session, err = f.sessions.resume(f.who, r.ShareSessionEpoch, f.call.Connection.Closed)
	case len(f.reports) > 0:
		err = protocol.Errorf(kerr.InvalidRequest, "a share session does not begin with acknowledgements")
	default:
		f.session, err = f.sessions.begin(f.who, f.call.Connection.Closed)
	}
	if err == nil {
		f.reads, f.advanced, err = f.sessions.change(f.session, more, less)
	}
	return err
}

// run answers. Who reports is answered as soon as that is kept, with what there is then.
func (f *shareFetching) run() {
	f.report()
	if f.request.ShareSessionEpoch == lastShareSession {
		f.sessions.end(f.session)
		f.answer(nil)
		return
	}
	f.rests()
	runtime := f.call.Cluster.Runtime()
	end := runtime.Now().Add(time.Duration(f.request.MaxWaitMillis) * time.Millisecond)
	news := make(chan struct{}, 1)
	cancel := f.watch(func() {
		select {
		case news <- struct{}{}:
		default:
		}
	})
	defer cancel()
	for last := len(f.reports) > 0 || f.request.MaxWaitMillis <= 0; ; {
		if f.call.isOverFetchQuota() {
			f.answer(nil)
			return
		}
		got, later := f.take()
		behind := later != nil && !f.call.pending.IsNextResponse() // another answer, which goes out first
		if last && !behind || len(got) > 0 {
			f.answer(got)
			return
		}
		switch f.call.awaitRecords(max(end.Sub(runtime.Now()), 0), news, later, f.advanced) {
		case wakeCanceled:
			f.answer(nil)
			return
		case wakeTimeout:
			last = true
		}
	}
}

// reportBytes is about what is left of a report once it is kept.
const reportBytes = 100

// rests lets others have the memory of the request, which may wait for as long as its client likes.
// The session has what it said, and the answer tells what came of its reports.
func (f *shareFetching) rests() {
	f.request.Topics, f.request.ForgottenTopicsData, f.request.UnknownTags = nil, nil, kmsg.Tags{}
	for _, report := range f.reports {
		report.verdicts = nil
	}
	f.call.pending.ShrinkRequest(len(f.call.ClientID) + reportBytes*len(f.reports))
}

// watch has wake called when there may be something new in a partition of the session.
func (f *shareFetching) watch(wake func()) (cancel func()) {
	var all []func()
	for _, p := range f.reads {
		if at, _, err := f.place(p); err == nil {
			all = append(all, f.sessions.await(f.advanced, at, f.who.member, wake))
		}
	}
	return func() {
		for _, cancel := range all {
			cancel()
		}
	}
}

// shared is what a partition gave, or why it did not.
type shared struct {
	at sharedPartition
	sharepartition.Taken
}

// take looks at all partitions once. later is closed when there is memory for an answer, if there
// is none now.
func (f *shareFetching) take() (all []shared, later <-chan struct{}) {
	r := f.request
	if r.MaxRecords <= 0 || r.MaxBytes <= 0 {
		return nil, nil
	}
	room, later := f.call.pending.ReserveResponse(f.call.maxFetchBytes(r.MaxBytes))
	if room == 0 {
		return nil, later
	}
	begin, bytes := f.call.traceTimestamp(), 0
	all = takeOfAll(f.call.Cluster.Runtime(), f.reads, room, int64(r.MaxRecords), f.takeFrom)
	for _, got := range all {
		bytes += len(got.Records)
		for _, s := range got.Traced {
			s.Begin = begin
			f.call.pending.TraceDelivery(s)
		}
	}
	f.call.pending.SetResponseSize(bytes)
	return all, nil
}

// takeOfAll asks one partition after the other for what those before have left of bytes and
// records, and returns those that have something to say. It does not wait between them for their
// leaders to be confirmed: a fetch takes one round trip, and one election if majorities are gone.
func takeOfAll(runtime actors.Runtime, of []sharedPartition, bytes int, records int64, ask func(sharedPartition, *sharepartition.Take)) []shared {
	var all []*shared
	var told []chan struct{}
	for _, p := range of {
		if bytes <= 0 || records <= 0 {
			break
		}
		got, held, done := &shared{at: p}, make(chan struct{}), make(chan struct{})
		all, told = append(all, got), append(told, done)
		ask(p, &sharepartition.Take{
			MaxBytes: bytes, MaxRecords: records,
			Held: func(t sharepartition.Taken) {
				bytes -= len(t.Records)
				for _, a := range t.Acquired {
					records -= a.Last - a.First + 1
				}
				close(held)
			},
			Done: func(t sharepartition.Taken) { got.Taken = t; close(done) },
		})
		runtime.Wait(actors.Forever, held, done)
	}
	var saying []shared
	for i, got := range all {
		if runtime.Wait(actors.Forever, told[i]); got.Err != nil || len(got.Acquired) > 0 {
			saying = append(saying, *got)
		}
	}
	return saying
}

// takeFrom hands a Take that has its bounds to a partition.
func (f *shareFetching) takeFrom(p sharedPartition, t *sharepartition.Take) {
	at, l, err := f.place(p)
	if err != nil {
		t.Done(sharepartition.Taken{Err: err})
		return
	}
	t.Member, t.Settings, t.Aligned = f.who.member, f.settings, f.request.ShareAcquireMode != limitedRecords
	done := t.Done
	t.Done = func(got sharepartition.Taken) {
		l.ref.AddFetchedBytes(len(got.Records))
		done(got)
	}
	f.sessions.take(f.advanced, at, t)
}

// answer tells of the partitions that have something to say; of all in the first answer of a
// session.
func (f *shareFetching) answer(got []shared) {
	r := f.request.ResponseKind().(*kmsg.ShareFetchResponse)
	r.AcquisitionLockTimeoutMillis = int32(f.settings.LockMS)
	says := make(map[sharedPartition]*kmsg.ShareFetchResponseTopicPartition)
	var order []sharedPartition
	say := func(at sharedPartition) *kmsg.ShareFetchResponseTopicPartition {
		if says[at] == nil {
			p := kmsg.NewShareFetchResponseTopicPartition()
			p.Partition, p.Records = at.partition, []byte{}
			says[at], order = &p, append(order, at)
		}
		return says[at]
	}
	for _, report := range f.reports {
		p := say(report.at)
		p.AcknowledgeErrorCode, p.AcknowledgeErrorMessage = protocol.Code(report.failed()), protocol.Detail(report.failed())
	}
	for _, s := range got {
		p := say(s.at)
		if s.Err != nil {
			p.ErrorCode, p.ErrorMessage = s.Err.Kafka.Code, protocol.Detail(s.Err)
			p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = f.hint(s.at, s.Err, &r.NodeEndpoints)
			continue
		}
		p.Records = s.Records
		for _, a := range s.Acquired {
			p.AcquiredRecords = append(p.AcquiredRecords, kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{FirstOffset: a.First, LastOffset: a.Last, DeliveryCount: a.Count})
		}
	}
	if f.request.ShareSessionEpoch == newShareSession {
		for _, at := range f.reads {
			say(at)
		}
	}
	topics := make(map[[16]byte]int) // where in the answer
	for _, at := range order {
		i, there := topics[at.topic]
		if !there {
			i = len(r.Topics)
			topics[at.topic] = i
			t := kmsg.NewShareFetchResponseTopic()
			t.TopicID = at.topic
			r.Topics = append(r.Topics, t)
		}
		r.Topics[i].Partitions = append(r.Topics[i].Partitions, *says[at])
	}
	f.call.Respond(r)
}

// place finds a partition that the client may read, and that this node must lead.
func (r *reporting) place(p sharedPartition) (sharepartition.Place, localPartition, *protocol.Error) {
	t, err := r.call.Topic("", p.topic, true, authz.Read)
	if err != nil {
		return sharepartition.Place{}, localPartition{}, err
	}
	l, err := lookupLeaderReplica(r.call.Cluster, t, p.partition, -1)
	if err != nil {
		return sharepartition.Place{}, l, err
	}
	at := sharepartition.Place{Replica: l.ref, Name: t.Name}
	at.Group, at.Topic, at.Partition = r.who.group, p.topic, p.partition
	return at, l, nil
}
