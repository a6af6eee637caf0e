package offsets

import (
	"iter"
	"unique"
)

// offsetTable holds a group's committed offsets. Offsets are most of a coordinator's memory, so the table interns
// topic names and IDs, and stores rarely used fields separately.
type offsetTable map[packedKey]packedOffset

type packedKey struct {
	topic     unique.Handle[string]
	partition int32
}

// packedOffset is the stored form of a committedOffset.
type packedOffset struct {
	offset, commitTime, sequence int64
	topicID                      unique.Handle[[16]byte]
	extras                       *offsetExtras // nil if all of its fields are zero
	leaderEpoch                  int32
	corrupt, skipped             bool
}

type offsetExtras struct {
	metadata      string
	expireTime    int64
	mirrorVersion uint64
}

func (k offsetKey) pack() packedKey {
	return packedKey{topic: unique.Make(k.topic), partition: k.partition}
}

func (o committedOffset) hasExtras() bool {
	return o.metadata != "" || o.expireTime != 0 || o.mirrorVersion != 0
}

func (p packedOffset) unpack() committedOffset {
	o := committedOffset{
		offset: p.offset, commitTime: p.commitTime, sequence: p.sequence,
		topicID: p.topicID.Value(), leaderEpoch: p.leaderEpoch, corrupt: p.corrupt, skipped: p.skipped,
	}
	if e := p.extras; e != nil {
		o.metadata = e.metadata
		o.expireTime = e.expireTime
		o.mirrorVersion = e.mirrorVersion
	}
	return o
}

func (t offsetTable) get(k offsetKey) (committedOffset, bool) {
	if p, ok := t[k.pack()]; ok {
		return p.unpack(), true
	}
	return committedOffset{}, false
}

func (t offsetTable) set(k offsetKey, o committedOffset) {
	p := packedOffset{
		offset: o.offset, commitTime: o.commitTime, sequence: o.sequence,
		topicID: unique.Make(o.topicID), leaderEpoch: o.leaderEpoch, corrupt: o.corrupt, skipped: o.skipped,
	}
	if o.hasExtras() {
		p.extras = &offsetExtras{metadata: o.metadata, expireTime: o.expireTime, mirrorVersion: o.mirrorVersion}
	}
	t[k.pack()] = p
}

func (t offsetTable) remove(k offsetKey) { delete(t, k.pack()) }

// all iterates over the offsets in unspecified order.
func (t offsetTable) all() iter.Seq2[offsetKey, committedOffset] {
	return func(yield func(offsetKey, committedOffset) bool) {
		for k, p := range t {
			if !yield(offsetKey{topic: k.topic.Value(), partition: k.partition}, p.unpack()) {
				return
			}
		}
	}
}
