package deadletter

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Opened is what a dead letter says of its record.
type Opened struct {
	Group, Topic string
	Partition    int32
	Offset       int64
	Bare         bool // it has nothing of the record itself
}

// Open reads a letter as its readers have it; false if the record is none.
func Open(r *kgo.Record) (o Opened, ok bool) {
	for _, h := range r.Headers {
		switch h.Key {
		case HeaderGroup:
			o.Group = string(h.Value)
		case HeaderTopic:
			o.Topic = string(h.Value)
		case HeaderPartition:
			n, err := strconv.ParseInt(string(h.Value), 10, 32)
			if err != nil || n < 0 {
				return o, false
			}
			o.Partition = int32(n)
		case HeaderOffset:
			n, err := strconv.ParseInt(string(h.Value), 10, 64)
			if err != nil || n < 0 {
				return o, false
			}
			o.Offset, ok = n, true
		}
	}
	o.Bare = r.Key == nil && r.Value == nil && len(theirs(r.Headers)) == 0
	return o, ok && o.Group != "" && o.Topic != ""
}

// HeaderRedriven is the header of a record that was written again: the topic, the partition and the
// offset of its letter. A second record with the same is a duplicate.
const HeaderRedriven = "troupe.redriven.letter"

// Memory is the group for which it is committed which letters of a share group were written
// again.
func Memory(group string) string { return "redrive." + group }

// Again makes of a letter the record that it is of, or of that record itself if it is known.
func Again(letter, original *kgo.Record) *kgo.Record {
	from := letter
	if original != nil {
		from = original
	}
	mark := kgo.RecordHeader{Key: HeaderRedriven, Value: fmt.Appendf(nil, "%s-%d-%d", letter.Topic, letter.Partition, letter.Offset)}
	return &kgo.Record{Key: from.Key, Value: from.Value, Headers: append(theirs(from.Headers), mark)}
}

// theirs are the headers that are of the record, and not of its letters.
func theirs(all []kgo.RecordHeader) []kgo.RecordHeader {
	return slices.DeleteFunc(slices.Clone(all), func(h kgo.RecordHeader) bool { return strings.HasPrefix(h.Key, reserved) || h.Key == HeaderRedriven })
}
