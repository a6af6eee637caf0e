package replica

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"math"
	"runtime"
	"testing"

	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// gzipBatch compresses plain into a batch with the given timestamp and declared record count.
func gzipBatch(at int64, count int, plain []byte) batch.Batch {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	w.Write(plain)
	w.Close()
	return rawGzipBatch(at, count, out.Bytes())
}

// rawGzipBatch builds a batch marked as gzip from an unchecked payload.
func rawGzipBatch(at int64, count int, payload []byte) batch.Batch {
	b := append(append(batch.Batch{}, batch.Build([]batch.Record{{Timestamp: at}})[:batch.HeaderBytes]...), payload...)
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
	b[22] = 1
	binary.BigEndian.PutUint32(b[23:], uint32(count-1))
	binary.BigEndian.PutUint32(b[57:], uint32(count))
	b.SetCRC()
	return b
}

// encodeRecord encodes a record with a key and n headers of two bytes.
func encodeRecord(delta int64, key string, n int) []byte {
	body := binary.AppendVarint([]byte{0, 0}, delta)
	body = append(binary.AppendVarint(body, int64(len(key))), key...)
	body = binary.AppendVarint(append(body, 2, 'v'), int64(n))
	body = append(body, bytes.Repeat([]byte{0, 1}, n)...)
	return append(binary.AppendVarint(nil, int64(len(body))), body...)
}

// appendUnvalidated appends batches without validating their records.
func (n *singleNode) appendUnvalidated(batches ...batch.Batch) {
	n.t.Helper()
	for _, b := range batches {
		n.ref.Append(&AppendRequest{Batches: b, Epoch: -1, Done: func(a AppendResult) {
			if a.Err != nil {
				n.t.Fatal(a.Err)
			}
		}})
	}
}

// allocatedBytes returns the total bytes allocated by f.
func allocatedBytes(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// Timestamp lookups and compaction must skip unreadable batches and use bounded memory on
// decompression bombs.
func TestReadersTolerateMalformedBatches(t *testing.T) {
	// The headers occupy 2 MB and compress to a few KiB. Decoding would need 40 bytes each, plus
	// slice growth.
	const headers = 1_000_000
	const maxAllocatedBytes = 4 << 20 // per reader
	plain := func(at int64, key string) batch.Batch {
		return batch.Build([]batch.Record{{Timestamp: at, Key: []byte(key), Value: []byte("v")}})
	}

	for name, c := range map[string]struct {
		stored []batch.Batch
		search logreader.TimestampOffset // the first record of 2000 or later
		lag    int64                     // time of the first record from offset 1 on
	}{
		"a record of many headers": {
			stored: []batch.Batch{
				plain(1000, "a"), gzipBatch(2000, 1, encodeRecord(0, "b", headers)), plain(3000, "a"),
			},
			search: logreader.TimestampOffset{Offset: 1, Timestamp: 2000},
			lag:    2000,
		},
		"superseded record in a multi-record batch": {
			stored: []batch.Batch{
				plain(1000, "a"), gzipBatch(2000, 2, append(encodeRecord(0, "b", headers), encodeRecord(1, "c", 1)...)),
				plain(3000, "b"),
			},
			search: logreader.TimestampOffset{Offset: 1, Timestamp: 2000},
			lag:    2000,
		},
		"invalid gzip": {
			stored: []batch.Batch{plain(1000, "a"), rawGzipBatch(2000, 1, []byte("no gzip")), plain(3000, "a")},
			search: logreader.TimestampOffset{Offset: 2, Timestamp: 3000},
			lag:    3000,
		},
		"inflated record count": {
			stored: []batch.Batch{plain(1000, "a"), gzipBatch(2000, 1_000_000, make([]byte, 1000)), plain(3000, "a")},
			search: logreader.TimestampOffset{Offset: 1_000_001, Timestamp: 3000},
			lag:    3000,
		},
		"truncated 2 GiB record": {
			stored: []batch.Batch{
				plain(1000, "a"), gzipBatch(2000, 1, binary.AppendVarint(nil, math.MaxInt32)), plain(3000, "a"),
			},
			search: logreader.TimestampOffset{Offset: 2, Timestamp: 3000},
			lag:    3000,
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newSingleNode(t)
			n.appendUnvalidated(c.stored...)
			v := n.ref.View()

			readers := map[string]func(){
				"search": func() {
					at, found, err := v.OffsetForTime(2000, nil)
					at.Epoch = 0
					checkEqual(t, "OffsetForTime(2000): error", err, nil)
					checkEqual(t, "OffsetForTime(2000): found", found, true)
					checkEqual(t, "OffsetForTime(2000)", at, c.search)
				},
				"lag": func() {
					ms, found, err := v.TimeAt(1)
					checkEqual(t, "TimeAt(1): error", err, nil)
					checkEqual(t, "TimeAt(1): found", found, true)
					checkEqual(t, "TimeAt(1)", ms, c.lag)
				},
				"compaction": func() { n.compactLog(1 << 40) },
			}

			trimmed := newSingleNode(t) // trimming the maximum timestamp forces a full scan
			trimmed.appendUnvalidated(append([]batch.Batch{plain(9000, "z")}, c.stored...)...)
			trimmed.ref.Send(&Trim{Offset: 1, Done: func(int64, *protocol.Error) {}})
			readers["latest"] = func() {
				v := trimmed.ref.View()
				want := logreader.TimestampOffset{Offset: v.HighWatermark - 1, Timestamp: 3000}
				at, found, err := v.MaxTimestamp(nil)
				at.Epoch = 0
				checkEqual(t, "log start after the trim", v.LogStart, 1)
				checkEqual(t, "MaxTimestamp(): error", err, nil)
				checkEqual(t, "MaxTimestamp(): found", found, true)
				checkEqual(t, "MaxTimestamp()", at, want)
			}

			for _, reader := range []string{"search", "lag", "compaction", "latest"} {
				if got := allocatedBytes(readers[reader]); got > maxAllocatedBytes {
					t.Errorf("%s allocated %d KiB, want at most %d KiB", reader, got>>10, maxAllocatedBytes>>10)
				}
			}

			if end := n.ref.View().HighWatermark; end != v.HighWatermark {
				t.Errorf("high watermark = %d, want %d", end, v.HighWatermark)
			}
		})
	}
}
