package configdef

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// Value is the immutable, parsed value of a setting. Calling an accessor that does not match the
// setting's type is a programming error and panics: returning zero could delete data.
type Value struct {
	setting *Setting
	text    string // canonical form
	number  int64  // an integer, the bits of a double, or the duration of share.auto.offset.reset
}

// Values holds parsed values by setting name.
type Values map[string]Value

// Text returns the canonical text of a value of any type. It is empty for the zero Value.
func (v Value) Text() string { return v.text }

// Int returns the value of an INT or LONG setting.
func (v Value) Int() int64 {
	v.assertType(v.setting.Type == kmsg.ConfigTypeInt || v.setting.Type == kmsg.ConfigTypeLong)
	return v.number
}

// Millis returns an INT or LONG setting in milliseconds as a duration, capped at the maximum duration.
func (v Value) Millis() time.Duration {
	const maxMillis = int64(math.MaxInt64 / time.Millisecond)
	return time.Duration(min(v.Int(), maxMillis)) * time.Millisecond
}

// Float returns the value of a DOUBLE setting.
func (v Value) Float() float64 {
	v.assertType(v.setting.Type == kmsg.ConfigTypeDouble)
	return math.Float64frombits(uint64(v.number))
}

// Bool returns the value of a BOOLEAN setting.
func (v Value) Bool() bool {
	v.assertType(v.setting.Type == kmsg.ConfigTypeBoolean)
	return v.text == "true"
}

// List returns the items of a comma-separated value in a new slice.
func (v Value) List() []string { return List(v.text) }

// ShareStart returns the value of share.auto.offset.reset. Both results are zero for "latest".
func (v Value) ShareStart() (earliest bool, ago time.Duration) {
	v.assertType(v.setting.Name == shareStart)
	return v.text == "earliest", time.Duration(v.number)
}

func (v Value) assertType(ok bool) {
	if !ok {
		panic(fmt.Sprintf("configdef: wrong accessor for %s, which has type %s", v.setting.Name, v.setting.Type))
	}
}

// invalid returns a validation error in Kafka's format. It must not be used for passwords.
func (v Value) invalid(format string, args ...any) *protocol.Error {
	return protocol.Errorf(kerr.InvalidConfig, "Invalid value %s for configuration %s: %s",
		v.text, v.setting.Name, fmt.Sprintf(format, args...))
}

// DefaultValue returns the parsed default.
func (s *Setting) DefaultValue() Value { return s.defaultValue }

// IntValue returns n as a value of an INT or LONG setting, without validating it.
func (s *Setting) IntValue(n int64) Value {
	return Value{setting: s, text: strconv.FormatInt(n, 10), number: n}
}

// Trim removes leading and trailing spaces and control characters, like Java's String.trim.
func Trim(text string) string {
	return strings.TrimFunc(text, func(r rune) bool { return r <= ' ' })
}

// List splits comma-separated text into trimmed items and drops empty items.
func List(text string) (items []string) {
	for item := range strings.SplitSeq(text, ",") {
		item = strings.TrimSpace(item)
		if item != "" {
			items = append(items, item)
		}
	}
	return items
}
