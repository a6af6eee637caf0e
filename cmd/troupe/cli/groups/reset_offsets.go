package groups

import (
	"bytes"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
)

// ReadOffsets reads offsets from a file; - is what the command reads.
func ReadOffsets(name string, in io.Reader) (kadm.Offsets, error) {
	text, err := cli.ReadInput(name, in, cli.MaxListFileBytes)
	if err != nil {
		return nil, err
	}
	if bytes.IndexAny(bytes.TrimSpace(text), "[{") == 0 { // no topic's name begins so
		return offsetsOfJSON(text)
	}
	return offsetsOfLines(bytes.NewReader(text))
}

// offsetsOfJSON reads kcl's file. A number that is missing is not 0: a misspelled field would have
// the group read everything again.
func offsetsOfJSON(text []byte) (kadm.Offsets, error) {
	const form = `[{"topic": "orders", "partition": 0, "offset": 42}]`
	var all []struct {
		Topic     string
		Partition *int32
		Offset    *int64
	}
	if err := json.Unmarshal(text, &all); err != nil {
		return nil, fmt.Errorf("JSON is to be as %s: %w", form, err)
	}
	to := kadm.Offsets{}
	for i, o := range all {
		if o.Topic == "" || o.Partition == nil || o.Offset == nil {
			return nil, fmt.Errorf("entry %d is to have a topic, a partition and an offset, as %s", i+1, form)
		}
		if _, twice := to.Lookup(o.Topic, *o.Partition); twice || *o.Offset < 0 {
			return nil, fmt.Errorf("entry %d is to have an offset of 0 or more, for a partition that no other entry has", i+1)
		}
		to.AddOffset(o.Topic, *o.Partition, *o.Offset, -1)
	}
	return to, nil
}

// offsetsOfLines reads lines of topic, partition and offset. Kafka's scripts have commas between
// them, rpk has blanks.
func offsetsOfLines(in io.Reader) (to kadm.Offsets, err error) {
	lines := csv.NewReader(in)
	lines.FieldsPerRecord = -1
	to = kadm.Offsets{}
	for {
		line, err := lines.Read()
		if errors.Is(err, io.EOF) {
			return to, nil
		}
		if err != nil {
			return nil, err
		}
		if len(line) == 1 {
			line = strings.Fields(line[0])
		}
		if n, _ := lines.FieldPos(0); len(line) != 3 {
			return nil, fmt.Errorf("line %d is to have a topic, a partition and an offset, as orders,0,42", n)
		}
		partition, wrong := strconv.ParseInt(line[1], 10, 32)
		offset, err := strconv.ParseInt(line[2], 10, 64)
		if err = errors.Join(wrong, err); err != nil {
			return nil, err
		}
		to.AddOffset(line[0], int32(partition), offset, -1)
	}
}

// planOffsets takes offsets that were written down, as far as the logs still have them.
func (r *resetting) planOffsets(ctx context.Context, s *cli.Session, committed kadm.OffsetResponses) (rows []resetRow, to kadm.Offsets, err error) {
	written, err := ReadOffsets(r.offsets, r.in)
	if err != nil {
		return nil, nil, cli.Usagef("--offsets: %w", err)
	}
	if r.topics != nil {
		written.KeepFunc(func(o kadm.Offset) bool { return slices.Contains(r.topics, o.Topic) })
	}
	var topics []string
	for topic := range written {
		topics = append(topics, topic)
	}
	if len(topics) == 0 { // else the logs of all topics would be asked for
		return nil, nil, nil
	}
	b, err := records.ListBounds(ctx, s, false, topics...)
	if err != nil {
		return nil, nil, err
	}
	to = kadm.Offsets{}
	for _, o := range written.Sorted() {
		start, end := cli.LookupOffset(b.Starts, o.Topic, o.Partition), cli.LookupOffset(b.Ends, o.Topic, o.Partition)
		if start == nil || end == nil {
			return nil, nil, cli.Failf("there is no partition %s", cli.PartitionName(o.Topic, o.Partition))
		}
		row := resetRowOf(committed, o)
		row.New = min(max(o.At, *start), *end)
		rows = append(rows, row)
		to.AddOffset(o.Topic, o.Partition, row.New, -1)
	}
	return rows, to, nil
}
