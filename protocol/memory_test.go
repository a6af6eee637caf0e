//go:build !race

package protocol

import (
	"reflect"
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// The test fills each request array with empty elements that have at most one unknown tag. This
// maximizes the ratio of decoded size to encoded size.
func TestMaxDecodedBytesIsUpperBound(t *testing.T) {
	longtest.Require(t)
	var maxRatio float64
	for key := range int16(kmsg.MaxKey + 1) {
		r := kmsg.RequestForKey(key)
		if r == nil || key == kmsg.Produce.Int16() {
			continue
		}
		minVersion := r.MaxVersion()
		if groupRequestWalkers[kmsg.Key(key)] != nil {
			minVersion = 0 // the walker differs by version
		}
		for version := minVersion; version <= r.MaxVersion(); version++ {
			r.SetVersion(version)
			for tags := range 2 {
				eachArray(reflect.ValueOf(r).Elem(), tags, func(of reflect.Type) {
					body := r.AppendTo(nil)
					allocated := measureDecodeAllocation(t, r, body)
					maxRatio = max(maxRatio, float64(allocated)/float64(len(body)))
					if bound, err := MaxDecodedBytes(Header{Key: kmsg.Key(key), Version: version}, body); err != nil ||
						allocated > uint64(bound) {
						t.Errorf("%s v%d: decoding %d bytes allocated %d, want at most %d (array of %s with %d tags): %v",
							kmsg.NameForKey(key), version, len(body), allocated, bound, of, tags, err)
					}
				})
			}
		}
	}
	t.Logf("maximum allocation per body byte: %.0f", maxRatio)
}

// measureDecodeAllocation returns the bytes allocated while decoding body.
func measureDecodeAllocation(t *testing.T, prototype kmsg.Request, body []byte) uint64 {
	t.Helper()
	r := kmsg.RequestForKey(prototype.Key())
	r.SetVersion(prototype.GetVersion())
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if err := r.ReadFrom(body); err != nil {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// eachArray enlarges each array in v, one at a time, and calls f with its element type.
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

// Tags are limited per request because each partition stores its tags in a separate map.
func TestProduceTagLimit(t *testing.T) {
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
		t.Errorf("request with more than %d tags was accepted", MaxTags)
	}
	r, err := ParseBody(h, with(MaxTags, 1).AppendTo(nil))
	if err != nil {
		t.Fatal(err)
	}
	if allocated, counted :=
		measureDecodeAllocation(t, r, r.AppendTo(nil)), DecodedBytes(r); uint64(counted) < allocated/2 {
		t.Errorf("estimated %d bytes, want at least half of %d", counted, allocated)
	}
}

// Large groups send a few large subscription and assignment fields, and many offsets.
func TestMaxDecodedBytesIsTightForLargeGroups(t *testing.T) {
	text := kmsg.StringPtr("x")
	checkBound := func(r kmsg.Request, version int16, times int) {
		t.Helper()
		r.SetVersion(version)
		body := r.AppendTo(nil)
		if n, err := MaxDecodedBytes(Header{Key: kmsg.Key(r.Key()), Version: version}, body); err != nil ||
			n > times*len(body) || len(body) < 1<<20 {
			t.Errorf("%T v%d: %d-byte body has decode estimate %d: %v", r, version, len(body), n, err)
		}
	}
	join, sync := kmsg.NewPtrJoinGroupRequest(), kmsg.NewPtrSyncGroupRequest()
	join.Group, join.MemberID, join.ProtocolType, join.InstanceID, join.Reason = "g", "m", "consumer", text, text
	join.Protocols = []kmsg.JoinGroupRequestProtocol{
		{Name: "range", Metadata: make([]byte, 1<<20)}, {Name: "sticky", Metadata: make([]byte, 1000)},
	}
	sync.Group, sync.MemberID, sync.InstanceID, sync.ProtocolType, sync.Protocol = "g", "m", text, text, text
	for range 100 {
		sync.GroupAssignment = append(sync.GroupAssignment,
			kmsg.SyncGroupRequestGroupAssignment{MemberID: "m", MemberAssignment: make([]byte, 20_000)})
	}
	for v := range join.MaxVersion() + 1 {
		checkBound(join, v, 2)
	}
	for v := range sync.MaxVersion() + 1 {
		checkBound(sync, v, 2)
	}
	commit, inTransaction := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewPtrTxnOffsetCommitRequest()
	commit.Group, commit.MemberID, commit.InstanceID = "g", "m", text
	inTransaction.TransactionalID, inTransaction.Group, inTransaction.MemberID, inTransaction.InstanceID =
		"x", "g", "m", text
	commit.Topics, inTransaction.Topics =
		make([]kmsg.OffsetCommitRequestTopic, 100), make([]kmsg.TxnOffsetCommitRequestTopic, 100)
	for i := range 100 {
		for range 1000 {
			commit.Topics[i].Partitions = append(commit.Topics[i].Partitions,
				kmsg.OffsetCommitRequestTopicPartition{Metadata: text})
			inTransaction.Topics[i].Partitions = append(inTransaction.Topics[i].Partitions,
				kmsg.TxnOffsetCommitRequestTopicPartition{Metadata: text})
		}
	}
	for v := range commit.MaxVersion() + 1 {
		checkBound(commit, v, 6)
	}
	for v := range inTransaction.MaxVersion() + 1 {
		checkBound(inTransaction, v, 6)
	}
}
