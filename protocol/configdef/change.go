package configdef

import (
	"maps"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/protocol"
)

// Change is a setting's old and new override, for events and the audit log. A nil value means that
// the default applies. Names and values have at most protocol.MaxLabelBytes.
type Change struct {
	Name     string
	Old, New *string
}

// Changes returns the changes that set makes to the overrides in before, sorted by name. A nil
// value removes an override. If replace is set, so does the absence of its name.
func Changes(before map[string]string, set map[string]*string, replace bool) []Change {
	after := make(map[string]*string, len(set))
	if replace {
		for name := range before {
			after[name] = nil
		}
	}
	maps.Copy(after, set)

	var all []Change
	for _, name := range slices.Sorted(maps.Keys(after)) {
		c := Change{Name: protocol.SanitizeLabel(name)}
		if old, wasSet := before[name]; wasSet {
			c.Old = loggedValue(name, old)
		}
		if after[name] != nil {
			c.New = loggedValue(name, *after[name])
		}

		// Tools remove every setting that has its default value, and any name is accepted for that.
		if c.Old != nil || c.New != nil {
			all = append(all, c)
		}
	}
	return all
}

// SetAll returns a change set that assigns each of the values.
func SetAll(values map[string]string) map[string]*string {
	set := make(map[string]*string, len(values))
	for name, value := range values {
		set[name] = &value
	}
	return set
}

// loggedValue masks a URL before it truncates it, which could cut off the end of its credentials.
func loggedValue(name, value string) *string {
	return new(protocol.SanitizeLabel(RedactURL(name, value)))
}

// BrokerChanges is like Changes, but redacts secrets. As in Kafka, these include the values of all
// unknown settings.
func BrokerChanges(before map[string]string, set map[string]*string, replace bool) []Change {
	all := Changes(before, set, replace)
	for _, c := range all {
		if s := Broker(c.Name); s != nil && !s.Secret() {
			continue
		}
		for _, value := range []*string{c.Old, c.New} {
			if value != nil {
				*value = "[redacted]"
			}
		}
	}
	return all
}

// ChangeAttrs returns the log attributes "settings" and "previous", which list the new and the old
// values as name=value.
func ChangeAttrs(changes []Change) []any {
	format := func(name string, value *string) string {
		if value == nil {
			return name + "=(default)"
		}
		return name + "=" + *value
	}

	var settings, previous []string
	for _, c := range changes {
		settings = append(settings, format(c.Name, c.New))
		previous = append(previous, format(c.Name, c.Old))
	}
	return []any{"settings", strings.Join(settings, ","), "previous", strings.Join(previous, ",")}
}

// FormatPairs returns the values as a sorted list of name=value for a message.
func FormatPairs(values map[string]string) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		pairs = append(pairs, name+"="+values[name])
	}
	return strings.Join(pairs, ", ")
}
