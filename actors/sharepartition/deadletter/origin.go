package deadletter

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Origin identifies the source of a dead-letter record.
type Origin struct {
	Group, Topic string
	Partition    int32
	Offset       int64
	HeadersOnly  bool // contains no key, value or headers of the source record
}

// ParseOrigin parses the headers of a consumed record. It returns false if r is not a valid
// dead-letter record.
func ParseOrigin(r *kgo.Record) (o Origin, ok bool) {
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
			o.Offset = n
			ok = true
		}
	}

	o.HeadersOnly = r.Key == nil && r.Value == nil && len(userHeaders(r.Headers)) == 0
	return o, ok && o.Group != "" && o.Topic != ""
}

// HeaderRedriven marks a redriven record with the topic, partition and offset of its dead-letter
// record. Equal values identify duplicates.
const HeaderRedriven = "troupe.redriven.letter"

// RedriveGroupID returns the consumer group whose committed offsets track a share group's redrive
// progress.
func RedriveGroupID(group string) string { return redriveGroupPrefix + group }

// redriveGroupPrefix is also excluded by the lag alerts in deploy/observability.
const redriveGroupPrefix = "redrive."

// IsRedriveGroupID reports whether id is a result of RedriveGroupID.
func IsRedriveGroupID(id string) bool { return strings.HasPrefix(id, redriveGroupPrefix) }

// NewRedriveRecord builds the record to republish, from original if it is not nil and otherwise
// from deadLetter.
func NewRedriveRecord(deadLetter, original *kgo.Record) *kgo.Record {
	from := deadLetter
	if original != nil {
		from = original
	}

	mark := kgo.RecordHeader{
		Key:   HeaderRedriven,
		Value: fmt.Appendf(nil, "%s-%d-%d", deadLetter.Topic, deadLetter.Partition, deadLetter.Offset),
	}
	return &kgo.Record{Key: from.Key, Value: from.Value, Headers: append(userHeaders(from.Headers), mark)}
}

// userHeaders returns the headers without dead-letter and redrive metadata.
func userHeaders(all []kgo.RecordHeader) []kgo.RecordHeader {
	return slices.DeleteFunc(slices.Clone(all), func(h kgo.RecordHeader) bool {
		return strings.HasPrefix(h.Key, reservedHeaderPrefix) || h.Key == HeaderRedriven
	})
}
