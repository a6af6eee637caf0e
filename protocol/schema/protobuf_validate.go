package schema

import (
	"fmt"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// validate needs no step limit, because its cost is linear in the size of data.
func (s *protobufSchema) validate(data []byte, _ int) error {
	m, data, err := s.selectMessage(data)
	if err == nil {
		_, err = checkMessage(m, data, 0, 0)
	}
	return err
}

// checkMessage checks an encoded message in one pass and returns the data after it. group is the
// field number of the tag that ends the message, or 0 if the message extends to the end of data.
func checkMessage(m protoreflect.MessageDescriptor, data []byte, group protowire.Number, depth int) ([]byte, error) {
	if depth >= maxDepth {
		return nil, errValueTooDeep
	}

	fields := m.Fields()
	required := m.RequiredNumbers()
	present := map[protowire.Number]bool{}
	for len(data) > 0 || group != 0 {
		number, wire, n := protowire.ConsumeTag(data)
		if n < 0 || number > protowire.MaxValidNumber {
			return nil, fmt.Errorf("message %s has an invalid or missing field tag", m.FullName())
		}
		data = data[n:]
		if wire == protowire.EndGroupType && number == group {
			break
		}

		f := fields.ByNumber(number)
		if f == nil {
			if n = protowire.ConsumeFieldValue(number, wire, data); n < 0 {
				return nil, fmt.Errorf("message %s has a malformed unknown field %d", m.FullName(), number)
			}
			data = data[n:]
			continue
		}

		var err error
		if data, err = checkField(f, wire, data, depth); err != nil {
			return nil, inField(string(f.FullName()), err)
		}
		if f.Cardinality() == protoreflect.Required {
			present[number] = true
		}
	}

	for i := range required.Len() {
		if number := required.Get(i); !present[number] {
			return nil, fmt.Errorf("required field %s is missing", fields.ByNumber(number).FullName())
		}
	}
	return data, nil
}

// checkField checks the value after a tag and returns the remaining data.
func checkField(f protoreflect.FieldDescriptor, wire protowire.Type, data []byte, depth int) ([]byte, error) {
	kind := f.Kind()
	expected := wireType(kind)
	packed := wire == protowire.BytesType && isNumeric(kind) && f.IsList()
	switch {
	case wire != expected && !packed:
		return nil, fmt.Errorf("wire type %d does not match type %s", wire, kind)
	case wire == protowire.StartGroupType:
		return checkMessage(f.Message(), data, f.Number(), depth+1)
	case wire != protowire.BytesType:
		return skipNumber(wire, data)
	}

	value, n := protowire.ConsumeBytes(data)
	var err error
	switch {
	case n < 0:
		return nil, errTruncated
	case packed:
		for len(value) > 0 && err == nil {
			value, err = skipNumber(expected, value)
		}
	case kind == protoreflect.MessageKind:
		_, err = checkMessage(f.Message(), value, 0, depth+1)
	case kind == protoreflect.StringKind && !utf8.Valid(value) && requiresUTF8(f):
		err = errInvalidUTF8
	}
	return data[n:], err
}

// requiresUTF8 reports whether decoders reject invalid UTF-8 in f, which depends on the syntax and
// on edition features.
func requiresUTF8(f protoreflect.FieldDescriptor) bool {
	field, ok := f.(interface{ EnforceUTF8() bool })
	return !ok || field.EnforceUTF8()
}

func skipNumber(wire protowire.Type, data []byte) ([]byte, error) {
	n := protowire.ConsumeFieldValue(0, wire, data)
	if n < 0 {
		return nil, errTruncated
	}
	return data[n:], nil
}

// isNumeric reports whether repeated values of a kind can be packed.
func isNumeric(kind protoreflect.Kind) bool {
	return wireType(kind) != protowire.BytesType && kind != protoreflect.GroupKind
}

func wireType(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	}
	return protowire.VarintType
}
