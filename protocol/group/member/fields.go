package member

import (
	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// Tagged appends tags, those that have bytes, in order from 0.
func Tagged(b []byte, tags ...[]byte) []byte {
	n := 0
	for _, t := range tags {
		if t != nil {
			n++
		}
	}
	b = kbin.AppendUvarint(b, uint32(n))
	for i, t := range tags {
		if t != nil {
			b = append(kbin.AppendUvarint(kbin.AppendUvarint(b, uint32(i)), uint32(len(t))), t...)
		}
	}
	return b
}

// ReadTags reads tags: each of them with one of the functions, by its number.
func ReadTags(b *kbin.Reader, read ...func(*kbin.Reader)) {
	EachTag(b, func(tag uint32, field *kbin.Reader) {
		if tag < uint32(len(read)) {
			read[tag](field)
		}
	})
}

// EachTag consumes a section of tagged fields and calls read for each field.
func EachTag(b *kbin.Reader, read func(tag uint32, field *kbin.Reader)) {
	for n := b.Uvarint(); n > 0 && b.Ok(); n-- {
		tag, size := b.Uvarint(), b.Uvarint()
		if size > uint32(len(b.Src)) {
			b.Span(len(b.Src) + 1) // it is cut off
			return
		}
		in := kbin.Reader{Src: b.Span(int(size))}
		read(tag, &in)
	}
}

// number is a tag of eight bytes, left out if it says nothing.
func number(n int64) []byte {
	if n == 0 {
		return nil
	}
	return kbin.AppendInt64(nil, n)
}

// AppendStrings appends a list as Kafka's records have it; ReadStrings reads it.
func AppendStrings(b []byte, all []string) []byte {
	return coordination.AppendList(b, all, kbin.AppendCompactString)
}

// ReadStrings reads what AppendStrings appended.
func ReadStrings(b *kbin.Reader) []string {
	return coordination.ReadList(b, (*kbin.Reader).CompactString)
}

// AppendNumbers appends a list as Kafka's records have it; ReadNumbers reads it.
func AppendNumbers(b []byte, all []int32) []byte {
	return coordination.AppendList(b, all, kbin.AppendInt32)
}

// ReadNumbers reads what AppendNumbers appended.
func ReadNumbers(b *kbin.Reader) []int32 { return coordination.ReadList(b, (*kbin.Reader).Int32) }
