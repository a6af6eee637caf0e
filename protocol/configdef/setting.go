package configdef

import (
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// Setting defines a topic, broker, group or client metrics setting.
type Setting struct {
	Name    string
	Type    kmsg.ConfigType
	Default string
	Doc     string
	// Broker names the broker setting that supplies this topic or group setting's default, if any.
	Broker string
	// ReadOnly broker settings are given when the node is started and cannot be altered. A ReadOnly
	// topic setting can be altered, and is only described as read-only.
	ReadOnly bool
	// Support classifies the setting. Unless it is Implemented, Doc states the reason.
	Support Support
	// Copy determines whether restores and mirrors apply the setting.
	Copy CopyPolicy
	// Scope determines whether nodes may differ in a broker setting or a topic setting's default.
	Scope Scope
	// Loss states how a change of a topic setting or of its default can delete records.
	Loss Loss

	// visibility optionally replaces the default for the type. See Setting.Visibility.
	visibility Visibility
	// refine optionally completes the conversion of a string setting that has its own syntax.
	refine func(Value) (Value, *protocol.Error)
	// validate optionally restricts new values.
	validate     validator
	defaultValue Value
}

// validator returns an error if a value of the correct type is not allowed.
type validator func(Value) *protocol.Error

// inRange accepts integers in the inclusive range from low to high.
func inRange(low, high int64) validator {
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

// requireItem extends the validator of the list setting s to require an item.
func requireItem(item, reason string, s Setting) Setting {
	validate := s.validate
	s.validate = func(v Value) *protocol.Error {
		if !slices.Contains(v.List(), item) {
			return v.invalid("the list must include %s: %s", item, reason)
		}
		return validate(v)
	}
	return s
}

func validateRatio(v Value) *protocol.Error {
	switch {
	case v.Float() < 0:
		return v.invalid("Value must be at least 0")
	case v.Float() > 1:
		return v.invalid("Value must be no more than 1")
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

func longSetting(name, defaultValue, broker string, low, high int64, doc string) Setting {
	return Setting{
		Name:     name,
		Type:     kmsg.ConfigTypeLong,
		Default:  defaultValue,
		Broker:   broker,
		Doc:      doc,
		validate: inRange(low, high),
	}
}

func intSetting(name, defaultValue, broker string, low int64, doc string) Setting {
	return Setting{
		Name:     name,
		Type:     kmsg.ConfigTypeInt,
		Default:  defaultValue,
		Broker:   broker,
		Doc:      doc,
		validate: inRange(low, math.MaxInt32),
	}
}

func doubleSetting(name, defaultValue, doc string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypeDouble, Default: defaultValue, Doc: doc, validate: validatePositive}
}

func boolSetting(name, defaultValue, broker, doc string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypeBoolean, Default: defaultValue, Broker: broker, Doc: doc}
}

func enumSetting(name, defaultValue, broker, doc string, choices ...string) Setting {
	return Setting{
		Name:     name,
		Type:     kmsg.ConfigTypeString,
		Default:  defaultValue,
		Broker:   broker,
		Doc:      doc,
		validate: oneOf(choices...),
	}
}

func enumListSetting(name, defaultValue, broker, doc string, all ...string) Setting {
	return Setting{
		Name:     name,
		Type:     kmsg.ConfigTypeList,
		Default:  defaultValue,
		Broker:   broker,
		Doc:      doc,
		validate: oneOf(all...),
	}
}

func stringSetting(name, defaultValue, broker, doc string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypeString, Default: defaultValue, Broker: broker, Doc: doc}
}

// urlSetting defines a URL, which may contain credentials.
func urlSetting(name, doc string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypeString, Doc: doc, visibility: PrivateURL}
}

// maxValueBytes is the maximum length of a value, matching the string limit of older Kafka protocol
// versions. Every node holds all topic settings in memory.
const maxValueBytes = math.MaxInt16

func listSetting(name, defaultValue, doc string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypeList, Default: defaultValue, Doc: doc}
}

// commaBeforePrincipal matches a comma that separates principals. A distinguished name escapes such
// a comma.
var commaBeforePrincipal = regexp.MustCompile(`(?i)[^\\],\s*(User|Group):`)

// principalListSetting defines a list of ACL principals. It is semicolon-separated because
// distinguished names contain commas.
func principalListSetting(name, doc string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypeString, Doc: doc, validate: func(v Value) *protocol.Error {
		if commaBeforePrincipal.MatchString(v.text) {
			return v.invalid("separate the principals with semicolons, as in User:alice;User:bob")
		}

		for principal := range strings.SplitSeq(v.text, ";") {
			principal = strings.TrimSpace(principal)
			if principal != "" && !strings.Contains(principal, ":") {
				return v.invalid("invalid principal %s: expected Type:name, such as User:alice", principal)
			}
		}
		return nil
	}}
}

// indexByName indexes a table of settings and parses their defaults.
func indexByName(all []Setting) map[string]*Setting {
	m := make(map[string]*Setting, len(all))
	for i := range all {
		s := &all[i]
		m[s.Name] = s
		s.defaultValue = Value{setting: s}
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
