package badger

import (
	"bytes"
	"runtime"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

func TestConcurrentEncodersProduceTheSamePacks(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2 * maxEncoders))

	// The scratch buffer holds only some of the packs, and every fifth pack is an extent.
	const packBytes = 256 << 10
	s := &Store{scratch: scratchBuffer{b: make([]byte, 1<<20)}}
	var packs []newPack
	for r := range storage.ReplicaID(2 * maxEncoders * bytesPerEncoder / packBytes) {
		entry := &raftpb.Entry{Index: new(uint64(1)), Data: bytes.Repeat([]byte{byte(r)}, packBytes)}
		packs = appendPacks(packs, r, span{}, []*raftpb.Entry{entry}, placement{bulk: r%5 == 0})
	}

	s.encodePacks(packs)

	for _, p := range packs {
		var want []byte
		if !p.bulk {
			want = append(p.encodeHeader(make([]byte, 0, p.bytes), p.entries), p.entries[0].Data...)
		}
		if !bytes.Equal(p.encoded, want) {
			t.Errorf("replica %d: got %d bytes %.60x, want %d bytes %.60x",
				p.replica, len(p.encoded), p.encoded, len(want), want)
		}
	}
}
