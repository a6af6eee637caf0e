package protocol

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// DecodeFactor is the maximum number of bytes that decoding allocates per body byte. kmsg allocates
// each array at its declared length before reading it, and a map for each element with unknown
// tags.
const DecodeFactor = 100

const (
	// decodedElementBytes approximates the decoded size of a Produce topic or partition. It is an
	// upper bound for elements of the requests in groupRequestWalkers.
	decodedElementBytes = 64
	// tagBytes approximates the memory per unknown tag in the worst case of one tag per map.
	tagBytes = 360
)

// MaxDecodedBytes returns an upper bound on the memory needed to decode a non-Produce request body.
// It scans group requests for a tighter bound, because DecodeFactor would reject valid requests
// from large groups.
func MaxDecodedBytes(h Header, body []byte) (int, error) {
	walk := groupRequestWalkers[h.Key]
	if walk == nil {
		return len(body) * DecodeFactor, nil
	}

	w := &bodyWalker{reader: reader{b: body}}
	walk(w, h.Version)
	w.skipFlexibleTags()
	return len(body) + int(w.elements)*decodedElementBytes + int(w.reader.tags)*tagBytes, w.err
}

// DecodedBytes estimates the memory used by a decoded request, excluding its raw body.
func DecodedBytes(r kmsg.Request) int {
	p, ok := r.(*kmsg.ProduceRequest)
	if !ok {
		return arrayBytes(reflect.ValueOf(r).Elem())
	}

	n, tags := len(p.Topics), p.UnknownTags.Len()
	for i := range p.Topics {
		n += len(p.Topics[i].Partitions)
		tags += p.Topics[i].UnknownTags.Len()
		for j := range p.Topics[i].Partitions {
			tags += p.Topics[i].Partitions[j].UnknownTags.Len()
		}
	}
	return n*decodedElementBytes + tags*tagBytes
}

// ResponseMemoryBytes estimates the memory used by a response, including its strings.
func ResponseMemoryBytes(r kmsg.Response) int {
	v := reflect.ValueOf(r).Elem()
	return int(v.Type().Size()) + referencedBytes(v)
}

// referencedBytes returns the size of the memory reachable from v, excluding v itself.
func referencedBytes(v reflect.Value) (n int) {
	switch v.Kind() {
	case reflect.String:
		return v.Len()
	case reflect.Pointer:
		if !v.IsNil() {
			return int(v.Type().Elem().Size()) + referencedBytes(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			n += referencedBytes(v.Field(i))
		}
	case reflect.Slice:
		n = v.Len() * int(v.Type().Elem().Size())
		switch v.Type().Elem().Kind() {
		case reflect.Struct, reflect.String, reflect.Pointer, reflect.Slice:
			for i := range v.Len() {
				n += referencedBytes(v.Index(i))
			}
		}
	}
	return n
}

// arrayBytes returns the memory used by the arrays and unknown tags in v, excluding string and byte
// slice contents.
func arrayBytes(v reflect.Value) (n int) {
	switch v.Kind() {
	case reflect.Map:
		return v.Len() * tagBytes
	case reflect.Struct:
		for i := range v.NumField() {
			if k := v.Field(i).Kind(); k == reflect.Struct || k == reflect.Slice || k == reflect.Map {
				n += arrayBytes(v.Field(i))
			}
		}
	case reflect.Slice:
		element := v.Type().Elem()
		if element.Kind() == reflect.Uint8 {
			return 0
		}

		n = v.Len() * int(element.Size())
		for i := 0; element.Kind() == reflect.Struct && i < v.Len(); i++ {
			n += arrayBytes(v.Index(i))
		}
	}
	return n
}
