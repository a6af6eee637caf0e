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

// Client metrics are validated and annotated in protobuf wire format. Decoding them could expand
// two bytes of input to a hundred bytes of memory.

var errInvalidMetrics = errors.New("payload is not valid OTLP MetricsData")

// maxNestingDepth is the maximum message nesting depth, as in the Java decoder.
const maxNestingDepth = 100

// isValidMessage reports whether b, including its nested messages, is a valid encoding of desc.
func isValidMessage(b []byte, desc protoreflect.MessageDescriptor, depth int) bool {
	return depth < maxNestingDepth && forEachField(b, func(f wireField) bool {
		d := desc.Fields().ByNumber(f.number)
		switch {
		case d == nil || f.kind != protowire.BytesType:
			return true
		case d.Kind() == protoreflect.MessageKind:
			return isValidMessage(f.value, d.Message(), depth+1)
		case d.Kind() == protoreflect.StringKind:
			return utf8.Valid(f.value)
		}
		return !d.IsList() || isValidPacked(f.value, d.Kind())
	})
}

// isValidPacked reports whether b is a valid packed repeated field of the given kind.
func isValidPacked(b []byte, kind protoreflect.Kind) bool {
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

// wireField is one encoded protobuf field.
type wireField struct {
	number protowire.Number
	kind   protowire.Type
	raw    []byte // tag and value
	value  []byte // payload, for BytesType only
}

// forEachField calls f for each field in b. It returns false if f does or if b is malformed.
func forEachField(b []byte, f func(wireField) bool) bool {
	for len(b) > 0 {
		number, kind, tagBytes := protowire.ConsumeTag(b)
		if tagBytes < 0 {
			return false
		}
		valueBytes := protowire.ConsumeFieldValue(number, kind, b[tagBytes:])
		if valueBytes < 0 {
			return false
		}

		current := wireField{number: number, kind: kind, raw: b[:tagBytes+valueBytes]}
		if kind == protowire.BytesType {
			current.value, _ = protowire.ConsumeBytes(b[tagBytes:])
		}
		if !f(current) {
			return false
		}
		b = b[tagBytes+valueBytes:]
	}
	return true
}

// OTLP protobuf field numbers.
const (
	fieldResourceMetrics = 1
	fieldResource        = 1
	fieldScopeMetrics    = 2
	fieldAttributes      = 1 // in Resource
	fieldKey             = 1
	fieldValue           = 2
	fieldStringValue     = 1
)

// resourceAnnotator adds the broker's client attributes to each resource and replaces
// client-supplied attributes with the same names. It merges consecutive equal resources, because
// the Java client sends one resource per metric.
type resourceAnnotator struct {
	attrs        []clientmetrics.Attribute
	encodedAttrs []byte // attrs in wire format
	out          []byte

	resource, scopes, rest []byte // pending output; see splitResourceMetrics
}

// addClientAttributes validates encoded metrics and adds attrs to their resources. It fails if the
// result would exceed roughly twice the input size.
func addClientAttributes(data []byte, attrs []clientmetrics.Attribute) ([]byte, error) {
	if !isValidMessage(data, (&metrics.MetricsData{}).ProtoReflect().Descriptor(), 0) {
		return nil, errInvalidMetrics
	}

	annotator := &resourceAnnotator{attrs: attrs, encodedAttrs: encodeAttributes(attrs)}
	maxSize := 2*len(data) + 4*len(annotator.encodedAttrs)
	fits := forEachField(data, func(f wireField) bool {
		if f.number == fieldResourceMetrics {
			annotator.addResourceMetrics(f.value)
		}
		return len(annotator.out) <= maxSize
	})
	annotator.flush()

	if !fits || len(annotator.out) > maxSize {
		return nil, errors.New("client metrics contain too many resources")
	}
	return annotator.out, nil
}

func (a *resourceAnnotator) addResourceMetrics(b []byte) {
	resource, scopes, rest := splitResourceMetrics(b, a.attrs)
	if !bytes.Equal(a.resource, resource) || !bytes.Equal(a.rest, rest) {
		a.flush()
		a.resource = resource
		a.rest = rest
	}
	a.scopes = append(a.scopes, scopes...)
}

func (a *resourceAnnotator) flush() {
	if len(a.scopes) == 0 {
		return
	}

	current := protowire.AppendTag(nil, fieldResource, protowire.BytesType)
	current = protowire.AppendBytes(current, slices.Concat(a.resource, a.encodedAttrs))
	a.out = protowire.AppendTag(a.out, fieldResourceMetrics, protowire.BytesType)
	a.out = protowire.AppendBytes(a.out, slices.Concat(current, a.scopes, a.rest))
	a.scopes = a.scopes[:0]
}

// splitResourceMetrics splits a ResourceMetrics message into its resource, without attributes named
// in attrs, its scope metrics and all other fields.
func splitResourceMetrics(b []byte, attrs []clientmetrics.Attribute) (resource, scopes, rest []byte) {
	forEachField(b, func(f wireField) bool {
		switch f.number {
		case fieldResource:
			resource = append(resource, removeAttributes(f.value, attrs)...)
		case fieldScopeMetrics:
			scopes = append(scopes, f.raw...)
		default:
			rest = append(rest, f.raw...)
		}
		return true
	})
	return resource, scopes, rest
}

// removeAttributes returns the encoded resource without the named attributes.
func removeAttributes(resource []byte, names []clientmetrics.Attribute) (retained []byte) {
	forEachField(resource, func(f wireField) bool {
		key := ""
		if f.number == fieldAttributes {
			forEachField(f.value, func(f wireField) bool {
				// decoders skip other wire types
				if f.number == fieldKey && f.kind == protowire.BytesType {
					key = string(f.value)
				}
				return true
			})
		}

		if !slices.ContainsFunc(names, func(a clientmetrics.Attribute) bool { return a.Name == key }) {
			retained = append(retained, f.raw...)
		}
		return true
	})
	return retained
}

// encodeAttributes encodes the non-empty attributes as Resource fields.
func encodeAttributes(all []clientmetrics.Attribute) (b []byte) {
	text := func(b []byte, n protowire.Number, s string) []byte {
		return protowire.AppendString(protowire.AppendTag(b, n, protowire.BytesType), s)
	}

	for _, a := range all {
		if a.Value == "" {
			continue
		}
		pair := text(nil, fieldKey, a.Name)
		pair = protowire.AppendTag(pair, fieldValue, protowire.BytesType)
		pair = protowire.AppendBytes(pair, text(nil, fieldStringValue, protocol.SanitizeLabel(a.Value)))
		b = protowire.AppendBytes(protowire.AppendTag(b, fieldAttributes, protowire.BytesType), pair)
	}
	return b
}
