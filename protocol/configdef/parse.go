package configdef

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// Placeholder matches a config provider reference, ${provider:[path:]key}. Its submatches are the
// provider, the path and the key.
var Placeholder = regexp.MustCompile(`\$\{([^}:]*):(?:([^}:]*):)?([^}]*)\}`)

// CheckResolved rejects text that contains a placeholder. The error does not include the text.
func CheckResolved(name, text string) *protocol.Error {
	if !Placeholder.MatchString(text) {
		return nil
	}
	return protocol.Errorf(kerr.InvalidConfig, "Invalid value for configuration %s: unresolved placeholder; "+
		"config providers do not apply here, so specify the actual value", name)
}

// Parse converts and validates a new value by the rules of Kafka's ConfigDef. Errors never include
// the value of a password. It rejects config provider references such as ${env:NAME}. Only the
// troupe command resolves those, so they are invalid in the admin APIs and in embedded brokers.
func (s *Setting) Parse(text string) (Value, *protocol.Error) {
	if len(text) > maxValueBytes {
		return Value{}, protocol.Errorf(kerr.InvalidConfig,
			"The value for configuration %s has %d bytes, more than %d", s.Name, len(text), maxValueBytes)
	}
	if err := CheckResolved(s.Name, text); err != nil {
		return Value{}, err
	}

	v, err := s.convert(text)
	if err == nil && s.validate != nil {
		err = s.validate(v)
	}
	return v, err
}

// ParseStored converts a value from the cluster metadata. It does not validate the range, because
// the version that stored the value may have had other limits.
func (s *Setting) ParseStored(text string) (Value, *protocol.Error) {
	return s.convert(text)
}

// Stored returns the setting's value in configs, which come from the cluster metadata. A malformed
// value counts as not set, except that a malformed retention limit means unlimited retention: the
// default could delete records that the operator intended to retain.
func (s *Setting) Stored(configs map[string]string) (Value, bool) {
	text, ok := configs[s.Name]
	if !ok {
		return Value{}, false
	}

	v, err := s.ParseStored(text)
	name := strings.TrimPrefix(s.Name, "log.")
	isRetentionLimit := name == "retention.ms" || name == "retention.bytes"
	if err != nil && isRetentionLimit {
		return s.IntValue(-1), true
	}
	return v, err == nil
}

// StoredValues applies Setting.Stored to every known setting in configs. The lookup function is
// Broker, Topic or Group.
func StoredValues(lookup func(name string) *Setting, configs map[string]string) Values {
	if len(configs) == 0 {
		return nil
	}

	values := make(Values)
	for name := range configs {
		if s := lookup(name); s != nil {
			if v, ok := s.Stored(configs); ok {
				values[name] = v
			}
		}
	}
	return values
}

// ParseBroker parses static broker settings. The error lists every unknown name and invalid value.
func ParseBroker(configs map[string]string) (Values, error) {
	values := make(Values, len(configs))
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if s := Broker(name); s == nil {
			errs = append(errs, fmt.Errorf("unknown broker setting %q", name))
		} else if v, err := s.Parse(configs[name]); err != nil {
			errs = append(errs, err)
		} else {
			values[name] = v
		}
	}

	if err := CheckAddressLimits(func(name string) string { return values[name].text }); err != nil {
		errs = append(errs, err)
	}
	return values, errors.Join(errs...)
}

// convert corresponds to ConfigDef.parseType.
func (s *Setting) convert(text string) (Value, *protocol.Error) {
	v := Value{setting: s, text: Trim(text)}
	switch s.Type {
	case kmsg.ConfigTypeInt, kmsg.ConfigTypeLong:
		n, err := strconv.ParseInt(v.text, 10, 64)
		overflowsInt := s.Type == kmsg.ConfigTypeInt && n != int64(int32(n))
		if err != nil || overflowsInt {
			return Value{}, v.invalid("Not a number of type %s", s.Type)
		}
		return s.IntValue(n), nil
	case kmsg.ConfigTypeDouble:
		return convertDouble(v)
	case kmsg.ConfigTypeBoolean:
		lower := strings.ToLower(v.text)
		if lower != "true" && lower != "false" {
			return Value{}, v.invalid("Expected value to be either true or false")
		}
		v.text = lower
	case kmsg.ConfigTypeList:
		v.text = strings.Join(List(v.text), ",")
	}

	if s.refine != nil {
		return s.refine(v)
	}
	return v, nil
}

// javaDouble matches the syntax of Java's Double.parseDouble, except NaN, which defeats range checks.
var javaDouble = regexp.MustCompile(
	`^[+-]?(Infinity|((\d+\.?\d*|\.\d+)([eE][+-]?\d+)?|0[xX][[:xdigit:].]+[pP][+-]?\d+)[dDfF]?)$`)

func convertDouble(v Value) (Value, *protocol.Error) {
	text := strings.TrimRight(v.text, "dDfF")
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || !javaDouble.MatchString(v.text) {
		return Value{}, v.invalid("Not a number of type DOUBLE")
	}
	return Value{setting: v.setting, text: text, number: int64(math.Float64bits(f))}, nil
}
