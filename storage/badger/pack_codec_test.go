package badger

import (
	"encoding/hex"
	"errors"
	"os"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/internal/extent"
	"github.com/troupe-mq/troupe/storage/storagetest/goldentest"
)

// A change to the golden file requires a new storeFormat.
func TestPackFormat(t *testing.T) {
	p := packRef{replica: 7, span: span{indexRange{1, 11, 13}, 2}}
	header := p.encodeHeader(make([]byte, 0, p.headerBytes()), []*raftpb.Entry{
		{Term: new(uint64(5)), Data: []byte("first")},
		{Term: new(uint64(6)), Type: raftpb.EntryConfChangeV2.Enum()},
	})
	location := encodeLocation(extent.Location{File: 3, Block: 4, Bytes: 74})

	got := hex.EncodeToString(header) + "\n" + hex.EncodeToString(location)
	want, err := os.ReadFile("testdata/pack.hex")
	if err != nil {
		t.Fatal(err)
	}
	if got != strings.TrimSpace(string(want)) {
		t.Errorf("the encoded header and location are\n%s\nwant\n%s\n%s", got, want, goldentest.Advice)
	}

	table, err := p.decodeHeader(header)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := table.decodeEntry(11, []byte("stale")); !errors.Is(err, storage.ErrCorrupt) {
		t.Errorf("data of another pack: got error %v, want ErrCorrupt", err)
	}
}
