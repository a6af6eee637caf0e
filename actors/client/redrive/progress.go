package redrive

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
)

// Progress holds the complete offsets of each partition of a dead-letter topic.
type Progress map[int32]OffsetSet

// LoadProgress fetches the progress that the redrives of a share group have committed.
func LoadProgress(ctx context.Context, client adminclient.Client, group, deadLetterTopic string) (Progress, error) {
	committed, err := client.FetchOffsets(ctx, deadletter.RedriveGroupID(group))
	if err := cmp.Or(err, committed.Error()); err != nil {
		return nil, fmt.Errorf("fetch committed redrive progress: %w", err)
	}

	progress := Progress{}
	for partition, o := range committed[deadLetterTopic] {
		progress[partition] = decodeOffsetSet(o.At, o.Metadata)
	}
	return progress, nil
}

// OffsetSet is a set of offsets. The zero value is empty, and no method modifies its receiver.
//
// A set is stored as a committed offset, which is the first offset that it lacks, and metadata that
// lists the later ranges. Tools that ignore the metadata can therefore repeat a record, but never
// skip one.
type OffsetSet struct {
	ranges []offsetRange // sorted, and neither empty nor adjacent
}

// offsetRange is the range [from, upto).
type offsetRange struct{ from, upto int64 }

// Contains reports whether offset is in s.
func (s OffsetSet) Contains(offset int64) bool { return s.NextMissing(offset) != offset }

// NextMissing returns the first offset at or after from that is not in s.
func (s OffsetSet) NextMissing(from int64) int64 {
	if first, end := s.touching(from, from); first < end {
		return s.ranges[first].upto
	}
	return from
}

// touching returns the indexes [first, end) of the ranges that overlap or adjoin [from, upto).
func (s OffsetSet) touching(from, upto int64) (first, end int) {
	first = sort.Search(len(s.ranges), func(i int) bool { return s.ranges[i].upto >= from })
	end = sort.Search(len(s.ranges), func(i int) bool { return s.ranges[i].from > upto })
	return first, end
}

// absorbs reports whether adding [from, upto) needs no additional range in the metadata.
func (s OffsetSet) absorbs(from, upto int64) bool {
	first, end := s.touching(from, upto)
	return from == 0 || first < end
}

// with returns the union of s and [from, upto).
func (s OffsetSet) with(from, upto int64) OffsetSet {
	if s.NextMissing(from) >= upto {
		return s
	}

	first, end := s.touching(from, upto)
	if first < end {
		from = min(from, s.ranges[first].from)
		upto = max(upto, s.ranges[end-1].upto)
	}
	return OffsetSet{ranges: slices.Concat(s.ranges[:first], []offsetRange{{from, upto}}, s.ranges[end:])}
}

func (s OffsetSet) union(other OffsetSet) OffsetSet {
	for _, r := range other.ranges {
		s = s.with(r.from, r.upto)
	}
	return s
}

const (
	// metadataPrefix precedes the base64 encoding of the ranges. Each range is a pair of varints: its
	// distance from the previous range, and its length.
	metadataPrefix = "redriven:"
	// maxMetadataBytes is Kafka's default for offset.metadata.max.bytes.
	maxMetadataBytes = 4096
	// maxRangeBytes exceeds the encoded size of any range.
	maxRangeBytes = 3 * binary.MaxVarintLen64
)

var metadataEncoding = base64.RawURLEncoding

// encode returns the offset and metadata to commit. It omits the ranges beyond maxMetadataBytes.
func (s OffsetSet) encode() (offset int64, metadata string) {
	offset = s.NextMissing(0)

	var data []byte
	previous := offset
	for _, r := range s.ranges {
		if r.from == 0 {
			continue
		}

		extended := binary.AppendUvarint(data, uint64(r.from-previous))
		extended = binary.AppendUvarint(extended, uint64(r.upto-r.from))
		if len(metadataPrefix)+metadataEncoding.EncodedLen(len(extended)) > maxMetadataBytes {
			break
		}
		data, previous = extended, r.upto
	}

	if len(data) == 0 {
		return offset, ""
	}
	return offset, metadataPrefix + metadataEncoding.EncodeToString(data)
}

// hasCapacity reports whether the metadata can hold n more ranges.
func (s OffsetSet) hasCapacity(n int) bool {
	_, metadata := s.encode()
	return len(metadata)+n*maxRangeBytes <= maxMetadataBytes
}

// decodeOffsetSet is the inverse of encode. It ignores the metadata of other tools.
func decodeOffsetSet(offset int64, metadata string) OffsetSet {
	s := OffsetSet{}.with(0, offset)

	text, isOurs := strings.CutPrefix(metadata, metadataPrefix)
	data, err := metadataEncoding.DecodeString(text)
	if !isOurs || err != nil || offset < 0 {
		return s
	}

	// advance adds the next varint to offset.
	advance := func() bool {
		delta, n := binary.Uvarint(data)
		if n <= 0 || delta == 0 || delta > uint64(math.MaxInt64-offset) {
			return false
		}
		data = data[n:]
		offset += int64(delta)
		return true
	}
	for advance() {
		from := offset
		if !advance() {
			break
		}
		s.ranges = append(s.ranges, offsetRange{from, offset})
	}
	return s
}

// changesSince returns the offsets to commit, so that stored also includes p.
func (p Progress) changesSince(stored Progress, topic string) (changes kadm.Offsets) {
	for partition, complete := range p {
		merged := stored[partition].union(complete)
		if slices.Equal(merged.ranges, stored[partition].ranges) {
			continue
		}

		offset, metadata := merged.encode()
		changes.Add(kadm.Offset{Topic: topic, Partition: partition, At: offset, LeaderEpoch: -1, Metadata: metadata})
	}
	return changes
}

// ResetWarning states the effect of another tool's commit to the group of a redrive, which replaces
// the metadata of an OffsetSet.
const ResetWarning = "after a reset or skip, the next redrive repeats the redriven records from the new offset on"
