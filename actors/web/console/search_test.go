package console

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

// searchFixture is a registry whose schemas decode all data to the search text.
type searchFixture struct {
	recordcodec.Converter
	t           *testing.T
	reader      *recordReader
	schemaBytes int
	decodeTime  time.Duration
	lookups     int
}

func newSearchFixture(t *testing.T) *searchFixture {
	f := &searchFixture{t: t}
	f.reader = &recordReader{
		decompressSlots: make(chan struct{}, 1), remainingRows: 100, deadline: time.Now().Add(maxScanDuration),
		search: newSchemaSearch(f, "t", recordcodec.Filter{Text: "true"}),
	}
	return f
}

func (f *searchFixture) Find(context.Context, recordcodec.Identifier, string) (*recordcodec.Schema, error) {
	if len(f.reader.decompressSlots) > 0 {
		f.t.Error("a schema lookup holds the decompression slot")
	}
	f.lookups++
	return &recordcodec.Schema{Converter: f, Format: recordcodec.Avro, Bytes: f.schemaBytes}, nil
}

func (f *searchFixture) ToJSON([]byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), f.decodeTime) // advances the fake clock
	defer cancel()
	<-ctx.Done()
	return []byte("true"), nil
}

// scan searches a batch with one value of the given size for each schema ID.
func (f *searchFixture) scan(size int, ids ...int) (matches int, err error) {
	var records []batch.Record
	for _, id := range ids {
		value := make([]byte, size)
		copy(value, recordcodec.NewIdentifier(id))
		records = append(records, batch.Record{Value: value})
	}
	messages, err := f.reader.decodeBatch(f.t.Context(), &cursor{}, batch.Build(records), false, 0, 100)
	return len(messages), err
}

func TestSchemaSearchReportsLimits(t *testing.T) {
	for name, c := range map[string]struct {
		size, schemaBytes int
		decodeTime        time.Duration
		matches, lookups  int
	}{
		"within limits": {size: maxConvertedBytes, decodeTime: codecTimeout / 5, matches: 4, lookups: 3},
		"large values":  {size: maxConvertedBytes + 1, matches: 0, lookups: 3},
		"large schemas": {size: 10, schemaBytes: maxSchemaCacheBytes / 2, matches: 3, lookups: 2},
		"slow decoding": {size: 10, decodeTime: codecTimeout * 2 / 3, matches: 2, lookups: 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newSearchFixture(t)
			f.schemaBytes, f.decodeTime = c.schemaBytes, c.decodeTime
			matches, err := f.scan(c.size, 1, 1, 2, 3)
			if err != nil || matches != c.matches || f.lookups != c.lookups || f.reader.records.Load() != 4 {
				t.Errorf("%s: got %d matches in %d records, %d lookups and error %v, want %+v",
					name, matches, f.reader.records.Load(), f.lookups, err, c)
			}
			if warning := f.reader.search.err; (warning == nil) != (matches == 4) {
				t.Errorf("%s: got warning %v for %d of 4 matches", name, warning, matches)
			}
		})
	}
}

func TestSchemaSearchCompletesOneBatchAfterDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newSearchFixture(t)
		f.reader.deadline = time.Now().Add(-time.Second)
		if matches, err := f.scan(10, 1, 1); matches != 2 || err != nil {
			t.Errorf("first batch: got %d matches and error %v, want 2 matches", matches, err)
		}
		if _, err := f.scan(10, 1); !errors.Is(err, errScanDeadline) {
			t.Errorf("second batch: got %v, want %v", err, errScanDeadline)
		}
	})
}
