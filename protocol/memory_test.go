//go:build !race

package protocol

import (
	"reflect"
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestDecodingTakesWhatItMay has each array of each request be long while its elements say nothing
// but one tag that nobody knows, or none: what is smallest in a body and largest in memory.
func TestDecodingTakesWhatItMay(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: measures the memory used to decode large requests")
	}
	var most float64
	for key := range int16(kmsg.MaxKey + 1) {
		r := kmsg.RequestForKey(key)
		if r == nil || key == kmsg.Produce.Int16() {
			continue
		}
		least := r.MaxVersion()
		if groupBodies[kmsg.Key(key)] != nil {
			least = 0 // each is walked over differently
		}
		for version := least; version <= r.MaxVersion(); version++ {
			r.SetVersion(version)
			for tags := range 2 {
				eachArray(reflect.ValueOf(r).Elem(), tags, func(of reflect.Type) {
					body := r.AppendTo(nil)
					took := decoding(t, r, body)
					most = max(most, float64(took)/float64(len(body)))
					if may, err := MostDecoded(Header{Key: kmsg.Key(key), Version: version}, body); err != nil || took > uint64(may) {
						t.Errorf("%s v%d: %d bytes take %d, %d are expected, with many %s of %d tags: %v", kmsg.NameForKey(key), version, len(body), took, may, of, tags, err)
					}
				})
			}
		}
	}
	t.Logf("at most %.0f bytes for each", most)
}

// decoding returns how many bytes it takes to decode a body.
func decoding(t *testing.T, like kmsg.Request, body []byte) uint64 {
	t.Helper()
	r := kmsg.RequestForKey(like.Key())
	r.SetVersion(like.GetVersion())
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if err := r.ReadFrom(body); err != nil {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// eachArray makes one array after the other long, and calls f for each.
func eachArray(v reflect.Value, tags int, f func(of reflect.Type)) {
	for i := range v.NumField() {
		array := v.Field(i)
		if array.Kind() != reflect.Slice || array.Type().Elem().Kind() == reflect.Uint8 {
			continue
		}
		element := reflect.New(array.Type().Elem()).Elem()
		if element.Kind() == reflect.Struct {
			array.Set(reflect.MakeSlice(array.Type(), 1, 1))
			eachArray(array.Index(0), tags, f)
			if unknown := element.FieldByName("UnknownTags"); unknown.IsValid() {
				unknown.Set(reflect.ValueOf(unknownTags(tags)))
			}
		}
		const long = 5000
		array.Set(reflect.MakeSlice(array.Type(), long, long))
		for i := range long {
			array.Index(i).Set(element)
		}
		f(element.Type())
		array.SetZero()
	}
}

func unknownTags(n int) (t kmsg.Tags) {
	for i := range n {
		t.Set(uint32(100+i), nil)
	}
	return t
}

// TestTagsOfProducedAreBounded: each partition of a request may have tags, and each is kept in a
// map of its own.
func TestTagsOfProducedAreBounded(t *testing.T) {
	with := func(partitions, each int) kmsg.Request {
		topic := kmsg.NewProduceRequestTopic()
		for range partitions {
			p := kmsg.NewProduceRequestTopicPartition()
			p.UnknownTags = unknownTags(each)
			topic.Partitions = append(topic.Partitions, p)
		}
		r := kmsg.NewPtrProduceRequest()
		r.Version, r.Topics = r.MaxVersion(), []kmsg.ProduceRequestTopic{topic}
		return r
	}
	h := Header{Key: kmsg.Produce, Version: with(0, 0).GetVersion()}
	if _, err := ParseBody(h, with(100, MaxTags/100+1).AppendTo(nil)); err == nil {
		t.Errorf("more than %d tags in all are taken", MaxTags)
	}
	r, err := ParseBody(h, with(MaxTags, 1).AppendTo(nil))
	if err != nil {
		t.Fatal(err)
	}
	if took, counted := decoding(t, r, r.AppendTo(nil)), DecodedBytes(r); uint64(counted) < took/2 {
		t.Errorf("%d bytes are counted for %d", counted, took)
	}
}

// TestALargeGroupIsTaken: what members say for a large group, and its assignments, are a few long
// fields; its offsets are many.
func TestALargeGroupIsTaken(t *testing.T) {
	text := kmsg.StringPtr("x")
	taken := func(r kmsg.Request, version int16, times int) {
		t.Helper()
		r.SetVersion(version)
		body := r.AppendTo(nil)
		if n, err := MostDecoded(Header{Key: kmsg.Key(r.Key()), Version: version}, body); err != nil || n > times*len(body) || len(body) < 1<<20 {
			t.Errorf("%T v%d: %d bytes are to take %d: %v", r, version, len(body), n, err)
		}
	}
	join, sync := kmsg.NewPtrJoinGroupRequest(), kmsg.NewPtrSyncGroupRequest()
	join.Group, join.MemberID, join.ProtocolType, join.InstanceID, join.Reason = "g", "m", "consumer", text, text
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: make([]byte, 1<<20)}, {Name: "sticky", Metadata: make([]byte, 1000)}}
	sync.Group, sync.MemberID, sync.InstanceID, sync.ProtocolType, sync.Protocol = "g", "m", text, text, text
	for range 100 {
		sync.GroupAssignment = append(sync.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: "m", MemberAssignment: make([]byte, 20_000)})
	}
	for v := range join.MaxVersion() + 1 {
		taken(join, v, 2)
	}
	for v := range sync.MaxVersion() + 1 {
		taken(sync, v, 2)
	}
	commit, inTransaction := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewPtrTxnOffsetCommitRequest()
	commit.Group, commit.MemberID, commit.InstanceID = "g", "m", text
	inTransaction.TransactionalID, inTransaction.Group, inTransaction.MemberID, inTransaction.InstanceID = "x", "g", "m", text
	commit.Topics, inTransaction.Topics = make([]kmsg.OffsetCommitRequestTopic, 100), make([]kmsg.TxnOffsetCommitRequestTopic, 100)
	for i := range 100 {
		for range 1000 {
			commit.Topics[i].Partitions = append(commit.Topics[i].Partitions, kmsg.OffsetCommitRequestTopicPartition{Metadata: text})
			inTransaction.Topics[i].Partitions = append(inTransaction.Topics[i].Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{Metadata: text})
		}
	}
	for v := range commit.MaxVersion() + 1 {
		taken(commit, v, 6)
	}
	for v := range inTransaction.MaxVersion() + 1 {
		taken(inTransaction, v, 6)
	}
}
