package records

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// replayableInput is an input that can be read twice.
type replayableInput struct {
	first       io.Reader // the first pass
	file        *os.File
	start       int64
	isTemporary bool
}

// newReplayableInput copies in to a temporary file during the first pass, unless it is a regular
// file.
func newReplayableInput(in io.Reader) (*replayableInput, error) {
	if f, ok := in.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			start, err := f.Seek(0, io.SeekCurrent)
			return &replayableInput{first: f, file: f, start: start}, err
		}
	}

	f, err := os.CreateTemp("", "troupe-import-")
	if err != nil {
		return nil, err
	}
	_ = os.Remove(f.Name()) // A killed process then leaves no copy. Windows removes only closed files.
	return &replayableInput{first: io.TeeReader(in, f), file: f, isTemporary: true}, nil
}

func (in *replayableInput) replay() io.Reader { return io.NewSectionReader(in.file, in.start, 1<<62) }

func (in *replayableInput) close() {
	if in.isTemporary {
		_ = in.file.Close() // The data is no longer needed.
		_ = os.Remove(in.file.Name())
	}
}

// exportReader reads and validates an export.
type exportReader struct {
	input   *jsonReader
	header  exportHeader
	trailer exportTrailer // set when next returns io.EOF
	records int64
}

// newExportReader reads the header.
func newExportReader(in io.Reader) (*exportReader, error) {
	r := &exportReader{input: newJSONReader(in)}
	j, err := r.input.next()
	switch {
	case errors.Is(err, io.EOF):
		return nil, errors.New("the input is empty")
	case errors.As(err, new(formatError)), err == nil && j.Header == nil:
		return nil, errors.New("the input is not from `troupe topic export`: use `troupe produce` for other files")
	case err == nil:
		err = json.Unmarshal(j.Header, &r.header)
	}

	if err == nil && r.header.Version != exportVersion {
		err = fmt.Errorf("the export has version %d, but this build reads version %d", r.header.Version, exportVersion)
	}
	if err == nil && r.header.Partitions < 1 {
		err = errors.New("the export has no partition count")
	}
	return r, r.input.locate(err)
}

// next returns the next record, or io.EOF at the end of a complete export.
func (r *exportReader) next() (*kgo.Record, error) {
	j, err := r.input.next()
	switch {
	case errors.Is(err, io.EOF):
		return nil, fmt.Errorf("the export is incomplete: it ends after %d records without its last line", r.records)
	case err != nil:
		return nil, r.input.locate(err)
	case j.Trailer != nil:
		return nil, r.input.locate(r.finish(j.Trailer))
	}

	record, err := j.toRecord()
	if err == nil && (record.Partition < 0 || record.Partition >= r.header.Partitions) {
		err = fmt.Errorf("the record needs a partition from 0 to %d", r.header.Partitions-1)
	}
	r.records++
	return record.Record, r.input.locate(err)
}

// finish reads the trailer. It returns io.EOF if the export is complete.
func (r *exportReader) finish(trailer []byte) error {
	if err := json.Unmarshal(trailer, &r.trailer); err != nil {
		return err
	}
	if r.records != r.trailer.Records {
		return fmt.Errorf("the export should have %d records, but has %d", r.trailer.Records, r.records)
	}
	if _, err := r.input.next(); !errors.Is(err, io.EOF) {
		return errors.New("more text follows the end of the export: import each export separately")
	}
	return io.EOF
}

// exportSummary has the properties of an export that a topic must accommodate.
type exportSummary struct {
	header         exportHeader
	trailer        exportTrailer
	oldest, newest time.Time // zero if no record has a timestamp
	maxBatchBytes  int64     // upper bound for a batch with only the largest record
	maxDelayMS     int64     // retention.ms that the delayed records require
	hasNullKeys    bool
	// partitionBytes has an upper bound for the stored size of each partition, because the import
	// cannot reproduce the source's batches and compression.
	partitionBytes map[int32]int64
}

// Upper bounds for the encoding of a batch with one record, and of a header.
const (
	batchOverheadBytes  = 128
	headerOverheadBytes = 10
)

// summarizeExport validates a whole export.
func summarizeExport(ctx context.Context, s *cli.Session, in io.Reader) (*exportSummary, error) {
	export, err := newExportReader(in)
	if err != nil {
		return nil, err
	}

	summary := &exportSummary{header: export.header, partitionBytes: map[int32]int64{}}
	checked := newProgress(s.Notef, "checked", "")
	for ctx.Err() == nil {
		r, err := export.next()
		if errors.Is(err, io.EOF) {
			summary.trailer = export.trailer
			return summary, nil
		} else if err != nil {
			return nil, err
		}
		summary.addRecord(r)
		checked.Add(1)
	}
	return nil, errors.New("interrupted")
}

func (e *exportSummary) addRecord(r *kgo.Record) {
	size := batchOverheadBytes + len(r.Key) + len(r.Value)
	var due batch.DeliveryTime
	for _, h := range r.Headers {
		size += headerOverheadBytes + len(h.Key) + len(h.Value)
		if h.Key == batch.DeliveryTimeHeader {
			due.AddHeader(h.Value)
		}
	}

	e.maxDelayMS = max(e.maxDelayMS, due.RequiredRetention(r.Timestamp.UnixMilli(), time.Now().UnixMilli()))
	e.maxBatchBytes = max(e.maxBatchBytes, int64(size))
	e.partitionBytes[r.Partition] += int64(size)
	e.hasNullKeys = e.hasNullKeys || r.Key == nil

	if r.Timestamp.UnixMilli() < 0 { // The record has no timestamp.
		return
	}
	if e.oldest.IsZero() || r.Timestamp.Before(e.oldest) {
		e.oldest = r.Timestamp
	}
	if r.Timestamp.After(e.newest) {
		e.newest = r.Timestamp
	}
}
