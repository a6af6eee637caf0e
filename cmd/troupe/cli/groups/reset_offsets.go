package groups

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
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
		err = errors.Join(partitionErr, err)
		if err != nil {
			return nil, err
		}
		to.AddOffset(line[0], int32(partition), offset, -1)
	}
}
