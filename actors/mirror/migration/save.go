package migration

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"runtime"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// SavedRecord is one JSON line in a file of divergent records. Byte slices are encoded in base64.
type SavedRecord struct {
	Topic     string        `json:"topic"`
	Partition int32         `json:"partition"`
	Offset    int64         `json:"offset"`
	Timestamp int64         `json:"timestamp"` // Unix ms
	Key       []byte        `json:"key"`
	Value     []byte        `json:"value"`
	Headers   []SavedHeader `json:"headers,omitempty"`
	// Transaction is the producer ID of a transactional record. The producer's next marker decides its outcome.
	Transaction *int64 `json:"transaction,omitempty"`
	Marker      string `json:"marker,omitempty"` // commit or abort
}

// SavedHeader is a record header.
type SavedHeader struct {
	Key   string `json:"key"`
	Value []byte `json:"value"`
}

// saveTopic durably writes the records that the new primary lacks or has aborted. Each attempt creates a new file.
// fenced provides the partitions and their final end offsets, which a deposed leader could understate.
func saveTopic(ctx context.Context, local cluster, t formerTopic, fenced mirror.Status, dir string) (err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	file, err := os.CreateTemp(dir, t.Name[:min(len(t.Name), 200)]+".*.jsonl")
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, file.Close()); err != nil {
			_ = os.Remove(file.Name()) // The topic still contains the records.
		}
	}()
	out := bufio.NewWriter(file)
	for _, p := range fenced.Partitions {
		if p.Topic != t.Name {
			continue
		}
		var cutover mirror.PartitionStatus // The zero value selects all records.
		if t.shared(p.Partition) >= 0 {
			cutover = t.cutover[p.Partition]
		}
		if err := savePartition(ctx, local, p, cutover, json.NewEncoder(out)); err != nil {
			return err
		}
	}
	return errors.Join(out.Flush(), file.Sync(), syncDir(dir), syncDir(filepath.Join(dir, "..")))
}

func syncDir(path string) error {
	if runtime.GOOS == "windows" { // Directories cannot be synced.
		return nil
	}
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

func savePartition(
	ctx context.Context, local cluster, fenced, cutover mirror.PartitionStatus, out *json.Encoder,
) error {
	r, err := local.reader(ctx, fenced.Key(), source.HighWatermark)
	if err != nil {
		return err
	}
	r.End = fenced.End
	from, abortedAt := cutover.End, make(map[int64]int64)
	for _, a := range cutover.Aborted {
		from, abortedAt[a.ProducerID] = min(from, a.FirstOffset), a.FirstOffset
	}
	// If the report no longer lists all aborted transactions, any transactional batch may belong to them.
	incomplete := int64(len(cutover.Aborted)) < cutover.Transactions
	if !incomplete {
		r.Offset = max(r.Offset, from)
	}
	return eachBatch(ctx, r, func(b batch.Batch) error {
		first, aborted := abortedAt[b.ProducerID()]
		if b.BaseOffset() >= cutover.End || b.Transactional() && (incomplete || aborted && b.BaseOffset() >= first) {
			return saveBatch(r.Key, b, out)
		}
		return nil
	})
}

func saveBatch(k source.Key, b batch.Batch, out *json.Encoder) error {
	line := SavedRecord{Topic: k.Topic, Partition: k.Index, Offset: b.BaseOffset(), Timestamp: b.MaxTimestamp()}
	if b.Transactional() {
		line.Transaction = new(b.ProducerID())
	}
	if m, ok := b.Marker(); ok {
		if line.Marker = "abort"; m.Commit {
			line.Marker = "commit"
		}
		return out.Encode(line)
	}
	var writeErr error
	err := b.Each(func(r batch.Record) bool {
		line.Offset, line.Timestamp, line.Key, line.Value, line.Headers = r.Offset, r.Timestamp, r.Key, r.Value, nil
		for _, h := range r.Headers {
			line.Headers = append(line.Headers, SavedHeader{h.Key, h.Value})
		}
		writeErr = out.Encode(line)
		return writeErr == nil
	})
	return errors.Join(err, writeErr)
}
