package configdef

import (
	"math"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Scope determines whether the nodes must agree on the startup value of a broker setting, and which
// value applies while they do not (ADR 25). Every implemented topic default is at least ClusterWide.
// TestEverySettingHasScope fails for a setting that has no explicit scope.
type Scope int8

const (
	// PerNode settings may differ. Their values never leave the node, so secrets have this scope.
	PerNode Scope = iota
	// ClusterWide settings are registered and compared, but each node applies its own value.
	ClusterWide
	// ClusterAdvisory settings are like ClusterWide settings, but cannot delete, reject or expose
	// data. A new node therefore receives replicas even if its value differs.
	ClusterAdvisory
	// ClusterLongest settings are limits on data. The largest value of all members applies.
	ClusterLongest
	// ClusterUnanimous settings permit deletions. Only what all members permit applies.
	ClusterUnanimous
)

// IsCombined reports whether all nodes apply one value, which is derived from those of the members.
func (s Scope) IsCombined() bool { return s == ClusterLongest || s == ClusterUnanimous }

func withScope(scope Scope, s Setting) Setting {
	s.Scope = scope
	return s
}

func clusterWide(s Setting) Setting { return withScope(ClusterWide, s) }
func advisory(s Setting) Setting    { return withScope(ClusterAdvisory, s) }
func longest(s Setting) Setting     { return withScope(ClusterLongest, s) }
func unanimous(s Setting) Setting   { return withScope(ClusterUnanimous, s) }

// ClusterSettings lists the broker settings that are not PerNode and the audit settings, sorted by
// name.
var ClusterSettings = selectClusterSettings()

func selectClusterSettings() (all []*Setting) {
	for at := range BrokerSettings {
		if BrokerSettings[at].Scope != PerNode {
			all = append(all, &BrokerSettings[at])
		}
	}

	all = append(all, &auditLog, &auditOperations)
	slices.SortFunc(all, func(a, b *Setting) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// The audit settings are node settings, which Kafka's APIs do not describe. They are defined here
// only to be compared.
var (
	auditLog        = advisory(Setting{Name: "audit.log", Type: kmsg.ConfigTypeString, visibility: Public})
	auditOperations = advisory(Setting{Name: "audit.allowed.operations", Type: kmsg.ConfigTypeList, visibility: Public})
)

// AuditValues returns the compared values of a node's audit settings. They omit the path of the
// log, which may differ between nodes.
func AuditValues(hasLog bool, operations []string) Values {
	values := Values{auditOperations.Name: {setting: &auditOperations, text: strings.Join(operations, ",")}}
	if hasLog {
		values[auditLog.Name] = Value{setting: &auditLog, text: "set"}
	}
	return values
}

// ComparableText returns a text that is equal for equivalent values. Of a URL, it retains only the
// scheme, the bucket and the prefix, because the other parts can contain credentials.
func (v Value) ComparableText() string {
	switch {
	case v.text == "":
		return ""
	case v.setting.Visibility() == PrivateURL:
		u, err := url.Parse(v.text)
		if err != nil {
			return redacted
		}
		return u.Scheme + "://" + u.Host + path.Clean("/"+u.Path)
	case v.setting.Type == kmsg.ConfigTypeDouble:
		return strconv.FormatFloat(v.Float(), 'g', -1, 64)
	case v.setting.separator() != "":
		return strings.Join(v.sortedItems(), v.setting.separator())
	}
	return v.text
}

// Longer returns the less restrictive of two limits of the same setting.
func (v Value) Longer(other Value) Value {
	if v.setting.Type == kmsg.ConfigTypeDouble {
		if other.Float() > v.Float() {
			return other
		}
		return v
	}

	// -1 is unlimited. A local retention of -2 uses the total retention, which no finite local
	// retention may exceed.
	rank := func(n int64) uint64 {
		if n < 0 {
			return math.MaxUint64 - uint64(-n)
		}
		return uint64(n)
	}
	if rank(other.Int()) > rank(v.Int()) {
		return other
	}
	return v
}

// Intersect returns the items that two values of the same setting have in common. For booleans, it
// returns their conjunction, and other values are common only if they are equal.
func (v Value) Intersect(other Value) Value {
	if v.setting.Type == kmsg.ConfigTypeBoolean {
		v.text = strconv.FormatBool(v.Bool() && other.Bool())
		return v
	}

	others := other.sortedItems()
	common := slices.DeleteFunc(v.sortedItems(), func(item string) bool { return !slices.Contains(others, item) })
	v.text = strings.Join(common, v.setting.separator())
	return v
}

// sortedItems returns the distinct items of a list, or else the whole text as one item.
func (v Value) sortedItems() (items []string) {
	separator := v.setting.separator()
	if separator == "" {
		return []string{v.text}
	}

	for item := range strings.SplitSeq(v.text, separator) {
		item = strings.TrimSpace(item)
		if item != "" {
			items = append(items, item)
		}
	}
	slices.Sort(items)
	return slices.Compact(items)
}

// separator returns the text between the items of a value, or "" if the setting is not a list.
func (s *Setting) separator() string {
	switch {
	case s.Name == SuperUsers:
		return ";"
	case s.Type == kmsg.ConfigTypeList:
		return ","
	}
	return ""
}
