package forward

import (
	"bytes"
	"errors"
	"slices"
	"unicode/utf8"

	metrics "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/protocol"
)

// Metrics of clients are handed on as the bytes that they are. Decoded, two bytes could take a
// hundred of memory; so they are only looked through, and what is known of the client is written
// into them.

var errNoMetrics = errors.New("no MetricsData of OpenTelemetry")

// deepest is how deep messages may lie in each other, as for Java's decoder.
const deepest = 100

// whole reports whether bytes are a message, with all that is in it.
func whole(b []byte, of protoreflect.MessageDescriptor, depth int) bool {
	return depth < deepest && fields(b, func(f field) bool {
		d := of.Fields().ByNumber(f.number)
		switch {
		case d == nil || f.kind != protowire.BytesType:
			return true
		case d.Kind() == protoreflect.MessageKind:
			return whole(f.value, d.Message(), depth+1)
		case d.Kind() == protoreflect.StringKind:
			return utf8.Valid(f.value)
		}
		return !d.IsList() || packed(f.value, d.Kind())
	})
}

// packed reports whether bytes are numbers one after the other.
func packed(b []byte, kind protoreflect.Kind) bool {
	switch kind {
	case protoreflect.BytesKind:
		return true
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return len(b)%8 == 0
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return len(b)%4 == 0
	}
	for len(b) > 0 {
		_, n := protowire.ConsumeVarint(b)
		if n < 0 {
			return false
		}
		b = b[n:]
	}
	return true
}

// field is a field of a message.
type field struct {
	number protowire.Number
	kind   protowire.Type
	raw    []byte // all of it
	value  []byte // of kind BytesType: what is in it
}

// fields calls f for each field of a message, in order, until it returns false. It reports whether
// it got to the end.
func fields(b []byte, f func(field) bool) bool {
	for len(b) > 0 {
		number, kind, tag := protowire.ConsumeTag(b)
		if tag < 0 {
			return false
		}
		n := protowire.ConsumeFieldValue(number, kind, b[tag:])
		if n < 0 {
			return false
		}
		one := field{number: number, kind: kind, raw: b[:tag+n]}
		if kind == protowire.BytesType {
			one.value, _ = protowire.ConsumeBytes(b[tag:])
		}
		if !f(one) {
			return false
		}
		b = b[tag+n:]
	}
	return true
}

// Numbers of the fields that are looked at.
const (
	resourcesOfData   = 1
	resourceOfMetrics = 1
	scopesOfMetrics   = 2
	attributesOf      = 1 // a resource
	keyOfAttribute    = 1
	valueOfAttribute  = 2
	stringOfAnyValue  = 1
)

// signer writes what is known of a client into the resources of its metrics, in place of what the
// client says there by the same names. Java's client has a resource for each metric: those that
// follow each other and are the same become one.
type signer struct {
	known []clientmetrics.Attribute
	own   []byte // those, encoded
	out   []byte

	resource, scopes, rest []byte // what is being put together, see parts
}

// signed returns metrics with what is known of their client. They do not become much larger.
func signed(data []byte, known []clientmetrics.Attribute) ([]byte, error) {
	if !whole(data, (&metrics.MetricsData{}).ProtoReflect().Descriptor(), 0) {
		return nil, errNoMetrics
	}
	s := &signer{known: known, own: encoded(known)}
	most := 2*len(data) + 4*len(s.own)
	fits := fields(data, func(f field) bool {
		if f.number == resourcesOfData {
			s.add(f.value)
		}
		return len(s.out) <= most
	})
	if s.flush(); !fits || len(s.out) > most {
		return nil, errors.New("too many resources")
	}
	return s.out, nil
}

func (s *signer) add(b []byte) {
	resource, scopes, rest := parts(b, s.known)
	if !bytes.Equal(s.resource, resource) || !bytes.Equal(s.rest, rest) {
		s.flush()
		s.resource, s.rest = resource, rest
	}
	s.scopes = append(s.scopes, scopes...)
}

func (s *signer) flush() {
	if len(s.scopes) == 0 {
		return
	}
	one := protowire.AppendTag(nil, resourceOfMetrics, protowire.BytesType)
	one = protowire.AppendBytes(one, slices.Concat(s.resource, s.own))
	s.out = protowire.AppendTag(s.out, resourcesOfData, protowire.BytesType)
	s.out = protowire.AppendBytes(s.out, slices.Concat(one, s.scopes, s.rest))
	s.scopes = s.scopes[:0]
}

// parts takes metrics of a resource apart: what is said of the resource without what is known, the
// metrics as such, and the rest.
func parts(b []byte, known []clientmetrics.Attribute) (resource, scopes, rest []byte) {
	fields(b, func(f field) bool {
		switch f.number {
		case resourceOfMetrics:
			resource = append(resource, without(f.value, known)...)
		case scopesOfMetrics:
			scopes = append(scopes, f.raw...)
		default:
			rest = append(rest, f.raw...)
		}
		return true
	})
	return resource, scopes, rest
}

// without returns a resource without attributes of some names.
func without(resource []byte, names []clientmetrics.Attribute) (left []byte) {
	fields(resource, func(f field) bool {
		key := ""
		if f.number == attributesOf {
			fields(f.value, func(f field) bool {
				if f.number == keyOfAttribute && f.kind == protowire.BytesType { // as decoders read it
					key = string(f.value)
				}
				return true
			})
		}
		if !slices.ContainsFunc(names, func(a clientmetrics.Attribute) bool { return a.Name == key }) {
			left = append(left, f.raw...)
		}
		return true
	})
	return left
}

// encoded are attributes as fields of a resource; those without a value are left out.
func encoded(all []clientmetrics.Attribute) (b []byte) {
	text := func(b []byte, n protowire.Number, s string) []byte {
		return protowire.AppendString(protowire.AppendTag(b, n, protowire.BytesType), s)
	}
	for _, a := range all {
		if a.Value == "" {
			continue
		}
		pair := text(nil, keyOfAttribute, a.Name)
		pair = protowire.AppendTag(pair, valueOfAttribute, protowire.BytesType)
		pair = protowire.AppendBytes(pair, text(nil, stringOfAnyValue, protocol.Label(a.Value)))
		b = protowire.AppendBytes(protowire.AppendTag(b, attributesOf, protowire.BytesType), pair)
	}
	return b
}
