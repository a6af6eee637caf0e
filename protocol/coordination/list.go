package coordination

import "github.com/twmb/franz-go/pkg/kbin"

// AppendList appends a list as Kafka's records have it, each thing in it with one.
func AppendList[T any](b []byte, all []T, one func([]byte, T) []byte) []byte {
	b = kbin.AppendCompactArrayLen(b, len(all))
	for _, v := range all {
		b = one(b, v)
	}
	return b
}

// ReadList reads what AppendList appended; of a list that is cut off it reads what is there.
func ReadList[T any](b *kbin.Reader, one func(*kbin.Reader) T) (all []T) {
	for n := b.CompactArrayLen(); n > 0 && b.Ok(); n-- {
		all = append(all, one(b))
	}
	return all
}
