package migration

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/dirsync"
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
	// Transaction is the producer ID of a transactional record. The producer's next marker decides
	// its outcome.
	Transaction *int64 `json:"transaction,omitempty"`
	Marker      string `json:"marker,omitempty"` // commit or abort
}

// SavedHeader is a record header.
type SavedHeader struct {
	Key   string `json:"key"`
	Value []byte `json:"value"`
}

// unmatchedDir is the subdirectory for records before the cutover that the new primary lacks. They
// are stored separately, because most were removed by its retention or compaction and must not be
// produced again.
const unmatchedDir = "before-cutover"

// saveTopic durably writes the records that the new primary lacks or has aborted. Each attempt
// creates new files.
func (s *survey) saveTopic(ctx context.Context, t formerTopic, dir string) error {
	save := func(dir string, write func(context.Context, formerTopic, *json.Encoder) error) error {
		return retryRead(ctx, func() error {
			pattern := t.Name[:min(len(t.Name), 200)] + ".*.jsonl"
			return saveFile(dir, pattern, func(out *json.Encoder) error {
				return write(ctx, t, out)
			})
		})
	}

	if err := save(dir, s.saveTails); err != nil {
		return err
	}
	return save(filepath.Join(dir, unmatchedDir), s.saveUnmatched)
}

// saveTails writes the records after the cutover and those of the aborted transactions. It uses the
// end offsets of the fenced mirror, because a deposed leader could understate them.
func (s *survey) saveTails(ctx context.Context, t formerTopic, out *json.Encoder) error {
	for _, p := range s.mirror.Partitions {
		if p.Topic != t.Name {
			continue
		}

		var cutover mirror.PartitionStatus // The zero value selects all records.
		if t.shared(p.Partition) >= 0 {
			cutover = t.cutover[p.Partition]
		}

		// If the mirror was resumed, a partition that had not diverged continues with the records
		// of the new primary. The same applies to a partition that the mirror added.
		hasPrefix := t.shared(p.Partition) >= 0
		wasAdded := int(p.Partition) >= len(t.cutover)
		if !p.Diverged && (hasPrefix || wasAdded) {
			continue
		}
		if err := savePartition(ctx, s.local, p, cutover, out); err != nil {
			return err
		}
	}
	return nil
}

// saveUnmatched writes each batch before the cutover that has no identical copy on the new primary.
func (s *survey) saveUnmatched(ctx context.Context, t formerTopic, out *json.Encoder) error {
	for _, p := range s.mirror.Partitions {
		end := t.shared(p.Partition)
		if p.Topic != t.Name || end <= 0 {
			continue
		}

		local, errA := s.local.reader(ctx, p.Key(), source.HighWatermark)
		primary, errB := s.primary.reader(ctx, p.Key(), source.HighWatermark)
		if err := errors.Join(errA, errB); err != nil {
			return err
		}
		local.End, primary.End = end, end
		if err := saveDifference(ctx, local, primary, out); err != nil {
			return err
		}
	}
	return nil
}

// saveDifference writes the batches of local that primary does not return in full.
func saveDifference(ctx context.Context, local, primary *source.Reader, out *json.Encoder) error {
	localStart, primaryStart := local.Offset, primary.Offset
	primary.Offset = max(primaryStart, localStart)
	other, err := primary.Next(ctx)
	if err != nil {
		return err
	}

	return eachBatch(ctx, local, func(b batch.Batch) error {
		for other != nil && other.BaseOffset() < b.BaseOffset() {
			if other, err = primary.Next(ctx); err != nil {
				return err
			}
		}

		identical := other != nil && other.BaseOffset() == b.BaseOffset() && other.CRC() == b.CRC()
		if identical && primaryStart <= max(localStart, b.BaseOffset()) { // A log can start within a batch.
			return nil
		}
		return saveBatch(local.Key, b, out)
	})
}

func saveOffsets(offsets []GroupOffset, dir string) error {
	if len(offsets) == 0 {
		return nil
	}
	return saveFile(dir, "offsets.*.json", func(out *json.Encoder) error { return out.Encode(offsets) })
}

const partialSuffix = ".partial"

// saveFile durably creates a file whose name is pattern with a random string in place of the
// asterisk. The name has partialSuffix until the file is complete.
func saveFile(dir, pattern string, write func(*json.Encoder) error) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	file, err := os.CreateTemp(dir, pattern+partialSuffix)
	if err != nil {
		return err
	}

	out := bufio.NewWriter(file)
	if err := errors.Join(write(json.NewEncoder(out)), out.Flush(), file.Sync(), file.Close()); err != nil {
		_ = os.Remove(file.Name()) // The cluster still contains the data.
		return err
	}

	return errors.Join(os.Rename(file.Name(), strings.TrimSuffix(file.Name(), partialSuffix)),
		dirsync.Entries(dir), dirsync.Entries(filepath.Join(dir, "..")))
}

func savePartition(
	ctx context.Context, local cluster, fenced, cutover mirror.PartitionStatus, out *json.Encoder,
) error {
	r, err := local.reader(ctx, fenced.Key(), source.HighWatermark)
	if err != nil {
		return err
	}
	r.End = fenced.End

	from := cutover.End
	abortedAt := make(map[int64]int64)
	for _, a := range cutover.Aborted {
		from = min(from, a.FirstOffset)
		abortedAt[a.ProducerID] = a.FirstOffset
	}

	// If the report no longer lists all aborted transactions, any transactional batch may belong to
	// them.
	incomplete := int64(len(cutover.Aborted)) < cutover.Transactions
	if !incomplete {
		r.Offset = max(r.Offset, from)
	}

	return eachBatch(ctx, r, func(b batch.Batch) error {
		first, aborted := abortedAt[b.ProducerID()]
		isListed := aborted && b.BaseOffset() >= first
		mayBeAborted := b.Transactional() && (incomplete || isListed)
		if b.LastOffset() >= cutover.End || mayBeAborted {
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
		line.Marker = "abort"
		if m.Commit {
			line.Marker = "commit"
		}
		return out.Encode(line)
	}

	var writeErr error
	err := b.Each(func(r batch.Record) bool {
		line.Offset = r.Offset
		line.Timestamp = r.Timestamp
		line.Key, line.Value = r.Key, r.Value
		line.Headers = nil
		for _, h := range r.Headers {
			line.Headers = append(line.Headers, SavedHeader{Key: h.Key, Value: h.Value})
		}
		writeErr = out.Encode(line)
		return writeErr == nil
	})
	return errors.Join(err, writeErr)
}
