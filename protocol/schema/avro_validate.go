package schema

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"unicode/utf8"
)

const maxAvroValueDepth = 1000

var (
	errTruncated    = errors.New("data is truncated or has an invalid length")
	errInvalidUTF8  = errors.New("string is not valid UTF-8")
	errValueTooDeep = errors.New("value nesting is too deep")
)

// fieldError names the innermost field that contains invalid data.
type fieldError struct{ error }

func (e fieldError) Unwrap() error { return e.error }

// inField adds a field name to err unless it already has one.
func inField(name string, err error) error {
	if errors.As(err, new(fieldError)) {
		return err
	}
	return fieldError{fmt.Errorf("field %s: %w", name, err)}
}

// avroValidator checks encoded data without allocating values.
type avroValidator struct {
	data  []byte // unread input
	steps int    // remaining; records occupy no bytes, so the size of data does not bound the work
}

func (s *avroSchema) validate(data []byte, steps int) error {
	if s.root.kind == "bytes" {
		return nil // Confluent's serializers write top-level bytes without a length
	}

	v := avroValidator{data: data, steps: steps}
	if err := v.checkValue(s.root, 0); err != nil {
		return err
	}
	if len(v.data) > 0 {
		return fmt.Errorf("%d trailing bytes after Avro value", len(v.data))
	}
	return nil
}

func (v *avroValidator) checkValue(t *avroType, depth int) error {
	v.steps--
	switch {
	case v.steps < 0:
		return ErrStepLimit
	case depth > maxAvroValueDepth:
		return errValueTooDeep
	case t.zeroBytes:
		return nil
	case t.element != nil:
		return v.checkBlocks(t, depth+1)
	case t.kind == "union":
		i, err := v.readInteger("union index", 0, int64(len(t.branches))-1)
		if err != nil {
			return err
		}
		return v.checkValue(t.branches[i], depth)
	case t.kind == "record":
		for _, f := range t.encodedFields {
			if err := v.checkValue(f.typ, depth+1); err != nil {
				return inField(t.String()+"."+f.name, err)
			}
		}
		return nil
	}
	return v.checkScalar(t)
}

func (v *avroValidator) checkScalar(t *avroType) (err error) {
	switch t.kind {
	case "boolean":
		if len(v.data) > 0 && v.data[0] > 1 {
			return fmt.Errorf("invalid boolean %d", v.data[0])
		}
		err = v.skip(1)
	case "int":
		_, err = v.readInteger("int", math.MinInt32, math.MaxInt32)
	case "long":
		_, err = v.readInteger("long", math.MinInt64, math.MaxInt64)
	case "enum":
		_, err = v.readInteger("enum index", 0, int64(len(t.symbols))-1)
	case "float":
		err = v.skip(4)
	case "double":
		err = v.skip(8)
	case "fixed":
		err = v.skip(t.size)
	default:
		err = v.checkBytes(t.kind == "string")
	}
	return err
}

// checkBlocks checks an array or map.
func (v *avroValidator) checkBlocks(t *avroType, depth int) error {
	for {
		count, err := v.readInteger("item count", -math.MaxInt32, math.MaxInt32)
		if err != nil || count == 0 {
			return err
		}

		// In Avro, a negative count means that the block's size in bytes follows.
		var size int64
		if count < 0 {
			if size, err = v.readInteger("block size", 0, math.MaxInt32); err != nil {
				return err
			}
		}

		before := len(v.data)
		items := max(count, -count)

		// Empty items contain nothing to check, and a few bytes can declare billions of them.
		if t.kind == "array" && t.element.zeroBytes {
			items = 0
		}
		for range items {
			if t.kind == "map" {
				if err := v.checkBytes(true); err != nil {
					return err
				}
			}
			if err := v.checkValue(t.element, depth); err != nil {
				return err
			}
		}

		if actual := int64(before - len(v.data)); count < 0 && actual != size {
			return fmt.Errorf("block has %d bytes, but declares %d", actual, size)
		}
	}
}

func (v *avroValidator) checkBytes(isText bool) error {
	size, err := v.readInteger("length", 0, math.MaxInt32)
	if err != nil {
		return err
	}
	if isText && size <= int64(len(v.data)) && !utf8.Valid(v.data[:size]) {
		return errInvalidUTF8
	}
	return v.skip(size)
}

func (v *avroValidator) readInteger(name string, minValue, maxValue int64) (int64, error) {
	value, n := binary.Varint(v.data)
	if n <= 0 {
		return 0, errTruncated
	}
	if value < minValue || value > maxValue {
		return 0, fmt.Errorf("%s %d is out of range", name, value)
	}

	v.data = v.data[n:]
	return value, nil
}

func (v *avroValidator) skip(n int64) error {
	if n > int64(len(v.data)) {
		return errTruncated
	}
	v.data = v.data[n:]
	return nil
}
