package replica

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// The digest must not depend on the number of trimmed entries that a replica has reclaimed.
func TestDigestIgnoresTrimmedEntries(t *testing.T) {
	n := newSingleNode(t)
	for range 10 {
		n.produce(batch.Record{Value: []byte("v")})
	}
	n.ref.Send(&Trim{Offset: 5, Done: func(int64, *protocol.Error) {}})

	want := ""
	for reclaimed := range uint64(5) {
		v := *n.ref.View()
		src := v.Source()
		src.First += reclaimed
		v.SetSource(src)

		applied, hash, err := v.Digest()
		if err != nil {
			t.Fatalf("digest after reclaiming %d entries: %v", reclaimed, err)
		}
		requireEqual(t, "applied index of the digest", applied, v.Applied())

		if want == "" {
			want = hash
		}
		if hash != want {
			t.Errorf("digest after reclaiming %d entries: got %s, want %s", reclaimed, hash, want)
		}
	}
}
