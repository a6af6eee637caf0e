package deadletter

import (
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// Kafka's headers of a dead letter, all of them text.
const (
	reserved        = "__dlq.errors."
	HeaderGroup     = reserved + "group"
	HeaderTopic     = reserved + "topic"
	HeaderPartition = reserved + "partition"
	HeaderOffset    = reserved + "offset"
	HeaderCount     = reserved + "delivery.count"
	HeaderMessage   = reserved + "message"
)

// headerTimes is of letters whose record was a letter itself: how many there were before. Where
// groups have topics for letters that others read, and those theirs, a record could go round for
// ever, and each time in more copies.
const (
	headerTimes = reserved + "times"
	mostTimes   = 10
)

// timesOf is how many letters there were before a record that is a letter.
func timesOf(r batch.Record) int {
	for _, h := range r.Headers {
		if h.Key == headerTimes {
			n, _ := strconv.Atoi(string(h.Value))
			return min(max(n, 0), mostTimes)
		}
	}
	return 0
}

// Why a record is given up, in Kafka's words.
const (
	rejected = "Offset rejected by client."
	tooOften = "Offset delivery count exceeded the threshold."
)

// sheet is a batch of letters that grows until it is full.
type sheet struct {
	group, topic string
	partition    int32
	now          int64 // ms since the epoch
	// most is how many bytes the batch is to have, unless its first letter alone has more, and largest
	// how many it may have then.
	most, largest int
	copies        bool // letters have what their records have
	again         bool // the records may be letters

	records []batch.Record
	bytes   int
}

// add writes a letter with what is known of its record; false if there is no room, or the record
// was a letter too often. The first one always has room.
func (s *sheet) add(l sharedelivery.DeadLetter, offset int64, of batch.Record) bool {
	headers := s.headers(l, offset)
	if s.again {
		times := timesOf(of) + 1
		if times > mostTimes {
			return false
		}
		headers = append(headers, batch.Header{Key: headerTimes, Value: strconv.AppendInt(nil, int64(times), 10)})
	}
	if !s.copies {
		of = batch.Record{}
	}
	r := batch.Record{Timestamp: s.now, Key: of.Key, Value: of.Value, Headers: slices.Concat(headers, foreign(of.Headers))}
	n := size(r)
	if batch.HeaderBytes+n > s.largest { // it never fits
		r = batch.Record{Timestamp: s.now, Headers: headers}
		n = size(r)
	}
	if len(s.records) > 0 && batch.HeaderBytes+s.bytes+n > s.most {
		return false
	}
	s.records, s.bytes = append(s.records, r), s.bytes+n
	return true
}

func (s *sheet) headers(l sharedelivery.DeadLetter, offset int64) []batch.Header {
	why := tooOften
	if l.Rejected {
		why = rejected
	}
	return []batch.Header{
		{Key: HeaderTopic, Value: []byte(s.topic)},
		{Key: HeaderPartition, Value: strconv.AppendInt(nil, int64(s.partition), 10)},
		{Key: HeaderOffset, Value: strconv.AppendInt(nil, offset, 10)},
		{Key: HeaderGroup, Value: []byte(s.group)},
		{Key: HeaderCount, Value: strconv.AppendInt(nil, int64(l.Count), 10)},
		{Key: HeaderMessage, Value: []byte(why)},
	}
}

// foreign are the headers of a record but those that only a letter has: its producer could say
// where it seems to come from.
func foreign(all []batch.Header) []batch.Header {
	return slices.DeleteFunc(slices.Clone(all), func(h batch.Header) bool { return strings.HasPrefix(h.Key, reserved) })
}

// headerBytes is the most that a header takes besides its name and its value.
const headerBytes = 10

// size is the most that a record takes in a batch.
func size(r batch.Record) int {
	n := 32 + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += headerBytes + len(h.Key) + len(h.Value)
	}
	return n
}

// compose writes the first letters, as many as there is room for, and returns the offset up to
// which: there are none if the first may have none. Without read they have no more than headers.
func (s *sheet) compose(letters []sharedelivery.DeadLetter, read Read) (upto int64) {
	upto = letters[len(letters)-1].Last + 1
	var of map[int64]batch.Record
	if read != nil {
		of, upto = originals(letters, read, s.most, s.largest)
	}
	for _, l := range letters {
		for offset := l.First; offset <= min(l.Last, upto-1); offset++ {
			if !s.add(l, offset, of[offset]) {
				return offset
			}
		}
	}
	return upto
}
