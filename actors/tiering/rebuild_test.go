package tiering

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
)

var uploadTime = time.UnixMilli(1000)

// storeSegment stores a valid segment that has one record.
func (n *fakeNode) storeSegment(dir string, start, end int64, epoch int32) remotelog.Ref {
	b := batch.Build([]batch.Record{{Timestamp: start, Value: []byte("x")}})
	b.SetBaseOffset(start)
	w := remotelog.NewBuilder(start, nil)
	n.must(w.Add(b))

	object, ref := w.Finish(end, nil)
	ref.Created = uploadTime.UnixMilli()
	return n.storeObject(dir, object, ref, epoch)
}

func (n *fakeNode) storeObject(dir string, object []byte, ref remotelog.Ref, epoch int32) remotelog.Ref {
	name := remotelog.Name{Start: ref.Start, End: ref.End, Epoch: epoch, Digest: ref.Digest, Level: ref.Level}
	ref.Key = dir + name.String()
	n.must(n.Bucket.Put(n.t.Context(), ref.Key, object))
	return ref
}

func (n *fakeNode) wantRemoteLog(start int64, want ...remotelog.Ref) RemoteLog {
	n.t.Helper()
	log, err := n.RebuildRemoteLog(n.t.Context(), n.Image().Partition("1", 0), uploadTime)
	n.must(err)
	if log.Start != start || !slices.Equal(log.Manifest, want) {
		n.t.Fatalf("got start %d and manifest\n%+v\nwant start %d and\n%+v", log.Start, log.Manifest, start, want)
	}
	return log
}

func TestRebuildRemoteLog(t *testing.T) {
	n := newOriginal(t)
	n.createTopic(1)
	n.wantRemoteLog(0)

	dir := remotelog.PartitionDir(clusterID, metadata.TopicID{1}, 0)
	paged := remotelog.Manifest{
		n.storeSegment(dir, 0, 5, 2), n.storeSegment(dir, 5, 8, 2), n.storeSegment(dir, 8, 10, 2),
	}
	object, page := remotelog.EncodePage(paged)
	page = n.storeObject(dir, object, page, 2)
	n.storeSegment(dir, 10, 40, 2) // abandoned
	last := n.storeSegment(dir, 10, 20, 3)
	n.wantRemoteLog(0, page, last)

	// Retention deleted the second segment, and a backup retains the first.
	n.must(n.Bucket.Delete(t.Context(), paged[1].Key))
	log := n.wantRemoteLog(8, page, last)

	padded, err := n.PadRemoteLog(t.Context(), log, 1000, 9, uploadTime)
	n.must(err)
	n.wantRemoteLog(8, padded...)
	if padded.End() != 1000 {
		t.Errorf("the padded log ends at %d, want 1000", padded.End())
	}
}

func TestRebuildRemoteLogFindsInheritedSegments(t *testing.T) {
	original := newOriginal(t)
	original.createTopic(1)

	// The topic was restored from offsets 0 to 5 of a source that has since continued.
	source := remotelog.PartitionDir("source", metadata.TopicID{7}, 0)
	adopted := original.storeSegment(source, 0, 5, 50)
	original.storeSegment(source, 5, 10, 50)
	holds := Holds{{Prefix: source, From: 0, To: 5}}
	original.must(PutHold(t.Context(), original.Bucket, clusterID, TopicHoldName(metadata.TopicID{1}), holds))
	uploaded := original.storeSegment(remotelog.PartitionDir(clusterID, metadata.TopicID{1}, 0), 5, 10, 2)

	original.wantRemoteLog(0, adopted, uploaded)
	original.startMarkedCopy().wantRemoteLog(0, adopted, uploaded)
}
