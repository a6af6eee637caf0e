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

// ReadOffsets reads offsets from the named file, or from in if name is "-".
func ReadOffsets(name string, in io.Reader) (kadm.Offsets, error) {
	text, err := cli.ReadInput(name, in, cli.MaxListFileBytes)
	if err != nil {
		return nil, err
	}
	if bytes.IndexAny(bytes.TrimSpace(text), "[{") == 0 { // Topic names cannot start with these characters.
		return parseOffsetsJSON(text)
	}
	return parseOffsetLines(bytes.NewReader(text))
}

// parseOffsetsJSON parses kcl's offset format. All fields are required, because defaulting a
// misspelled field to 0 would rewind the group.
func parseOffsetsJSON(text []byte) (kadm.Offsets, error) {
	const example = `[{"topic": "orders", "partition": 0, "offset": 42}]`
	var all []struct {
		Topic     string
		Partition *int32
		Offset    *int64
	}
	if err := json.Unmarshal(text, &all); err != nil {
		return nil, fmt.Errorf("expected JSON such as %s: %w", example, err)
	}
	to := kadm.Offsets{}
	for i, o := range all {
		if o.Topic == "" || o.Partition == nil || o.Offset == nil {
			return nil, fmt.Errorf("entry %d must have a topic, a partition and an offset, as in %s", i+1, example)
		}
		if _, duplicate := to.Lookup(o.Topic, *o.Partition); duplicate || *o.Offset < 0 {
			return nil, fmt.Errorf("entry %d must have a non-negative offset and a unique partition", i+1)
		}
		to.AddOffset(o.Topic, *o.Partition, *o.Offset, -1)
	}
	return to, nil
}

// parseOffsetLines parses lines of topic, partition and offset, separated by commas (Kafka) or
// spaces (rpk).
func parseOffsetLines(in io.Reader) (to kadm.Offsets, err error) {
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
			return nil, fmt.Errorf("line %d must have a topic, a partition and an offset, as in orders,0,42", n)
		}
		partition, partitionErr := strconv.ParseInt(line[1], 10, 32)
		offset, err := strconv.ParseInt(line[2], 10, 64)
		if err = errors.Join(partitionErr, err); err != nil {
			return nil, err
		}
		to.AddOffset(line[0], int32(partition), offset, -1)
	}
}

// planFromFile plans a reset to the offsets in a file, clamped to each log's range.
func (r *resetOptions) planFromFile(
	ctx context.Context, s *cli.Session, committed kadm.OffsetResponses,
) (rows []resetRow, to kadm.Offsets, err error) {
	requested, err := ReadOffsets(r.offsetsFile, r.in)
	if err != nil {
		return nil, nil, cli.Usagef("--offsets: %w", err)
	}
	if r.topics != nil {
		requested.KeepFunc(func(o kadm.Offset) bool { return slices.Contains(r.topics, o.Topic) })
	}
	var topics []string
	for topic := range requested {
		topics = append(topics, topic)
	}
	if len(topics) == 0 { // No offsets were selected.
		return nil, nil, nil
	}
	b, err := records.ListBounds(ctx, s, false, topics...)
	if err != nil {
		return nil, nil, err
	}
	to = kadm.Offsets{}
	for _, o := range requested.Sorted() {
		start, end := cli.LookupOffset(b.Starts, o.Topic, o.Partition), cli.LookupOffset(b.Ends, o.Topic, o.Partition)
		if start == nil || end == nil {
			return nil, nil, cli.Failf("partition %s not found", cli.PartitionName(o.Topic, o.Partition))
		}
		row := newResetRow(committed, o)
		row.New = min(max(o.At, *start), *end)
		rows = append(rows, row)
		to.AddOffset(o.Topic, o.Partition, row.New, -1)
	}
	return rows, to, nil
}
