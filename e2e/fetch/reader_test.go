package fetch

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// versions are those of Fetch that differ in what is around the records.
var versions = []int16{4, 7, 11, 12, 13, 16}

// held is the id of clients that have a quota.
const held = "held"

// reader is a consumer that speaks the protocol itself, so that it can do what clients of good
// manners do not: it asks for several answers at once, takes them a little at a time, leaves in the
// middle of one, and uses a session on two connections.
type reader struct {
	*truth
	topic   string
	id      [16]byte
	plain   []string
	secret  []string
	random  *rand.Rand
	conn    net.Conn
	client  string
	session int32 // 0 if it has none
	epoch   int32 // of the next request in it
}

// run reads until the context ends, by one connection after the other.
func (r *reader) run(ctx context.Context) {
	for ctx.Err() == nil {
		if r.dial(ctx) != nil {
			continue // the broker is down
		}
		stop := context.AfterFunc(ctx, func() { r.conn.Close() })
		r.client = []string{"free", held}[r.random.IntN(2)]
		if r.random.IntN(4) > 0 {
			r.session, r.epoch = 0, 0 // else it goes on with that of the last connection
		}
		for range 1 + r.random.IntN(8) {
			if r.ask() != nil {
				break
			}
		}
		stop()
		r.conn.Close()
	}
}

func (r *reader) dial(ctx context.Context) (err error) {
	at := r.random.IntN(len(r.plain))
	if r.random.IntN(3) > 0 {
		r.conn, err = new(net.Dialer).DialContext(ctx, "tcp", r.plain[at])
	} else {
		d := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}
		r.conn, err = d.DialContext(ctx, "tcp", r.secret[at])
	}
	if err != nil {
		return err
	}
	return r.conn.SetDeadline(time.Now().Add(time.Minute))
}

// ask sends some fetches together, and takes their answers one way or the other.
func (r *reader) ask() error {
	var all []byte
	requests := make([]*kmsg.FetchRequest, 1+r.random.IntN(5))
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID(r.client))
	version := versions[r.random.IntN(len(versions))]
	if r.session != 0 {
		version = 12
	}
	for i := range requests {
		requests[i] = r.fetch(version)
		all = append(all, formatter.AppendRequest(nil, requests[i], int32(i))...)
	}
	if _, err := r.conn.Write(all); err != nil {
		return err
	}
	for i, request := range requests {
		if err := r.answer(int32(i), request); err != nil {
			return err
		}
	}
	return nil
}

// fetch asks all partitions for records from anywhere in their logs.
func (r *reader) fetch(version int16) *kmsg.FetchRequest {
	f := kmsg.NewPtrFetchRequest()
	f.Version, f.ReplicaID = version, -1
	f.MaxWaitMillis, f.MinBytes = int32(r.random.IntN(50)), int32(r.random.IntN(2<<20))
	f.MaxBytes = int32(1) << (10 + r.random.IntN(14))
	f.SessionEpoch = -1
	if r.random.IntN(2) == 0 {
		f.IsolationLevel = 1
	}
	if version == 12 {
		f.SessionID, f.SessionEpoch = r.session, r.epoch
		if r.session != 0 {
			r.epoch++
		}
	}
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.TopicID = r.topic, r.id
	for p := range int32(len(r.partitions)) {
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition, partition.PartitionMaxBytes = p, f.MaxBytes
		start, end := r.reach(p)
		partition.FetchOffset = start + r.random.Int64N(end-start+1)
		topic.Partitions = append(topic.Partitions, partition)
	}
	f.Topics = append(f.Topics, topic)
	return f
}

// answer takes an answer, all of it or not, and looks at every byte.
func (r *reader) answer(number int32, to *kmsg.FetchRequest) error {
	head := make([]byte, 8)
	if _, err := io.ReadFull(r.conn, head); err != nil {
		return err
	}
	if got := int32(binary.BigEndian.Uint32(head[4:])); got != number {
		r.right(fmt.Errorf("answer %d came in the place of answer %d", got, number))
		return io.ErrUnexpectedEOF
	}
	body, err := r.take(int(binary.BigEndian.Uint32(head)) - 4)
	if err != nil {
		return err
	}
	got := to.ResponseKind().(*kmsg.FetchResponse)
	if got.IsFlexible() {
		body = body[1:]
	}
	if err := got.ReadFrom(body); err != nil {
		r.right(fmt.Errorf("an answer of version %d with %d bytes: %w", to.Version, len(body), err))
		return err
	}
	r.follow(got)
	return r.look(to, got)
}

// follow takes the session that the answer tells of, or gives up one that has ended.
func (r *reader) follow(got *kmsg.FetchResponse) {
	switch {
	case got.ErrorCode != 0:
		r.session, r.epoch = 0, 0
	case got.SessionID != 0 && got.SessionID != r.session:
		r.session, r.epoch = got.SessionID, 1
	}
}

// errLeft is the end of a reader that has enough.
var errLeft = fmt.Errorf("the reader left")

// take reads the rest of an answer: at once, a little at a time, or a part of it.
func (r *reader) take(n int) ([]byte, error) {
	body, have := make([]byte, n), 0
	switch r.random.IntN(8) {
	case 0:
		_, err := io.ReadFull(r.conn, body[:r.random.IntN(n+1)])
		if err == nil {
			err = errLeft
		}
		return nil, err
	case 1, 2:
		for pauses := 0; have < n && pauses < 40; pauses++ {
			got, err := r.conn.Read(body[have:min(n, have+1+r.random.IntN(64<<10))])
			if err != nil {
				return nil, err
			}
			have += got
			<-time.After(time.Millisecond)
		}
	}
	_, err := io.ReadFull(r.conn, body[have:])
	return body, err
}

// look compares an answer with what was written.
func (r *reader) look(to *kmsg.FetchRequest, got *kmsg.FetchResponse) error {
	some := false
	for _, topic := range got.Topics {
		if topic.Topic != r.topic && topic.TopicID != r.id {
			r.right(fmt.Errorf("an answer tells of topic %q", topic.Topic))
			return errLeft
		}
		for _, p := range topic.Partitions {
			if p.ErrorCode != 0 {
				continue // led elsewhere, or trimmed a moment ago
			}
			r.reaches(p.Partition, p.LogStartOffset, p.HighWatermark)
			asked := to.Topics[0].Partitions
			at := slices.IndexFunc(asked, func(a kmsg.FetchRequestTopicPartition) bool { return a.Partition == p.Partition })
			if err := r.check(p.Partition, asked[at].FetchOffset, p.RecordBatches); err != nil {
				r.right(fmt.Errorf("version %d, partition %d: %w", to.Version, p.Partition, err))
				return errLeft
			}
			some = some || len(p.RecordBatches) > 0
		}
	}
	if some {
		r.right(nil)
	}
	return nil
}
