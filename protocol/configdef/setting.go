package configdef

import (
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// Setting describes one of Kafka's settings: of a topic or of a broker.
type Setting struct {
	Name    string
	Type    kmsg.ConfigType
	Default string
	Doc     string
	// Broker is, for a topic's setting, the broker setting that is its default for the cluster; empty
	// if there is none.
	Broker string
	// ReadOnly broker settings are given when the node is started and cannot be altered.
	ReadOnly bool
	// Unused broker settings are accepted for Kafka's tools and files, and read by nothing.
	Unused bool

	// refine optionally completes the conversion of a string setting that has its own syntax.
	refine func(Value) (Value, *protocol.Error)
	// validate optionally restricts new values.
	validate     validator
	defaultValue Value
}

// validator returns an error if a value of the correct type is not allowed.
type validator func(Value) *protocol.Error

// limits accepts integers in the inclusive range from low to high.
func limits(low, high int64) validator {
	return func(v Value) *protocol.Error {
		switch {
		case v.Int() < low:
			return v.invalid("Value must be at least %d", low)
		case v.Int() > high:
			return v.invalid("Value must be no more than %d", high)
		}
		return nil
	}
}

// oneOf accepts the given choices. For a list it checks every item; "" allows the empty list.
func oneOf(choices ...string) validator {
	return func(v Value) *protocol.Error {
		items := []string{v.text}
		if v.setting.Type == kmsg.ConfigTypeList && v.text != "" {
			items = v.List()
		}
		for _, item := range items {
			if !slices.Contains(choices, item) {
				return v.invalid("String must be one of: %s", strings.Join(choices, ", "))
			}
		}
		return nil
	}
}

func validateRatio(v Value) *protocol.Error {
	if v.Float() < 0 || v.Float() > 1 {
		return v.invalid("Value must be between 0 and 1")
	}
	return nil
}

func validatePositive(v Value) *protocol.Error {
	if v.Float() <= 0 {
		return v.invalid("Value must be larger than 0")
	}
	return nil
}

// ignoreCase converts the values of s to lower case.
func ignoreCase(s Setting) Setting {
	s.refine = func(v Value) (Value, *protocol.Error) {
		v.text = strings.ToLower(v.text)
		return v, nil
	}
	return s
}

func long(name, value, broker string, low, high int64, doc string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypeLong, Default: value, Broker: broker, Doc: doc, validate: limits(low, high)}
}

func integer(name, value, broker string, low int64, doc string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypeInt, Default: value, Broker: broker, Doc: doc, validate: limits(low, math.MaxInt32)}
}

func number(name, value, doc string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypeDouble, Default: value, Doc: doc, validate: validatePositive}
}

func boolean(name, value, broker, doc string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypeBoolean, Default: value, Broker: broker, Doc: doc}
}

func word(name, value, broker, doc string, words ...string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypeString, Default: value, Broker: broker, Doc: doc, validate: oneOf(words...)}
}

func words(name, value, broker, doc string, all ...string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypeList, Default: value, Broker: broker, Doc: doc, validate: oneOf(all...)}
}

func text(name, value, broker, doc string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypeString, Default: value, Broker: broker, Doc: doc}
}

// maxValue is the longest value of a setting, in bytes: what a string of Kafka's older versions
// holds. Every node keeps the settings of all topics in memory.
const maxValue = math.MaxInt16

func list(name, value, doc string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypeList, Default: value, Doc: doc}
}

// principals is a list of principals as ACLs name them. They have commas: semicolons are between
// them.
func principals(name, doc string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypeString, Doc: doc, validate: func(v Value) *protocol.Error {
		for one := range strings.SplitSeq(v.text, ";") {
			if one = strings.TrimSpace(one); one != "" && !strings.Contains(one, ":") {
				return v.invalid("%s is no principal, which are written Type:name, as User:alice", one)
			}
		}
		return nil
	}}
}

// byName indexes a table of settings and parses their defaults.
func byName(all []Setting) map[string]*Setting {
	m := make(map[string]*Setting, len(all))
	for i := range all {
		s := &all[i]
		m[s.Name], s.defaultValue = s, Value{setting: s}
		if s.Default == "" {
			continue
		}
		var err *protocol.Error
		if s.defaultValue, err = s.convert(s.Default); err != nil {
			panic("configdef: invalid default: " + err.Detail)
		}
	}
	return m
}
