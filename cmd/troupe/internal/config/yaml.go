package config

import (
	"fmt"
	"math"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/yamldoc"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/textfile"
)

func (r *resolver) loadYAML(path string) {
	text, err := textfile.ReadFile(path)
	if err != nil {
		r.addErrorf("config file: %w", err)
		return
	}

	var doc map[string]yamlValue
	if err := yamldoc.Unmarshal(text, &doc); err != nil {
		if extension := filepath.Ext(path); extension != ".yaml" && extension != ".yml" {
			err = fmt.Errorf("%w; the file was read as YAML: if it has name=value lines, rename it to end in "+
				".properties", err)
		}
		r.addErrorf("%s: %w", path, err)
		return
	}

	flat := map[string]string{}
	flatten("", doc, func(name, value string) {
		// YAML allows a dotted and a nested key for the same setting.
		if _, isRepeated := flat[name]; isRepeated {
			r.addErrorf("%s: %s is set more than once: remove all but one of its keys", path, name)
		}
		flat[name] = value
	})
	for _, name := range sortedKeys(flat) {
		r.setFromFile(name, flat[name], path)
	}
}

// yamlValue is a map, a list or a scalar. A scalar retains its text, because YAML's types would
// change a password such as 007 into 7. The zero value is null.
type yamlValue struct {
	fields map[string]yamlValue // nil unless the value is a map
	items  []string             // nil unless the value is a list
	text   string               // of a scalar
	scalar *yaml.Node           // nil unless the value is a scalar
}

// UnmarshalYAML implements yaml.Unmarshaler.
func (v *yamlValue) UnmarshalYAML(node *yaml.Node) error {
	switch node.Kind {
	case yaml.MappingNode:
		return node.Decode(&v.fields)
	case yaml.SequenceNode:
		return node.Decode(&v.items)
	}

	v.scalar = node
	return node.Decode(&v.text)
}

// flatten calls emit for each setting in fields, with the dotted path of its keys.
func flatten(prefix string, fields map[string]yamlValue, emit func(name, value string)) {
	for key, v := range fields {
		switch name := prefix + key; {
		case v.fields != nil:
			flatten(name+".", v.fields, emit)
		case v.items != nil:
			emit(name, joinList(name, v.items))
		case v.scalar != nil && isNumeric(name):
			emit(name, decimalText(v.scalar, v.text))
		default:
			emit(name, v.text)
		}
	}
}

// multilineSetting matches the settings that hold PEM blocks or login modules, with any listener
// prefix.
var multilineSetting = regexp.MustCompile(
	`(^|\.)(ssl\.truststore\.certificates|ssl\.keystore\.certificate\.chain|sasl\.jaas\.config)$`)

// splitName matches a distinguished name that YAML has split at its commas, as in
// [User:CN=bob,O=Acme].
var splitName = regexp.MustCompile(`=[^;]*(;[\w.]+=[^;]*)+`)

// joinList joins the items of a list with the separator of the named setting.
func joinList(name string, items []string) string {
	switch {
	case name == "super.users":
		rejoin := func(parts string) string { return strings.ReplaceAll(parts, ";", ",") }
		return splitName.ReplaceAllStringFunc(strings.Join(items, ";"), rejoin)
	case multilineSetting.MatchString(name):
		return strings.Join(items, "\n")
	}
	return strings.Join(items, ",")
}

// isNumeric reports whether the value of a setting is a number.
func isNumeric(name string) bool {
	if s, native := Find(name); native && !s.Kafka {
		// Two defaults depend on the machine.
		_, err := strconv.ParseFloat(s.Default, 64)
		return err == nil || name == "memory" || name == "disk.scrub.bytes.per.second"
	}

	s := configdef.Broker(name)
	if s == nil {
		return false
	}
	switch s.Type {
	case kmsg.ConfigTypeShort, kmsg.ConfigTypeInt, kmsg.ConfigTypeLong, kmsg.ConfigTypeDouble:
		return true
	}
	return false
}

// decimalOrOctal matches a decimal integer, or a number with a leading zero. YAML would read 010 as
// 8, whereas it is 10 in a flag, a variable and a properties file.
var decimalOrOctal = regexp.MustCompile(`^[-+]?(\d+$|0[\d_])`)

// decimalText converts YAML's other notations of numbers, such as 1_000, 1e3 and 0x10, to the
// decimal notation that settings require. It returns the text of any other scalar.
func decimalText(node *yaml.Node, text string) string {
	var value any
	if decimalOrOctal.MatchString(text) || node.Decode(&value) != nil {
		return text
	}

	switch n := value.(type) {
	case int, int64:
		return fmt.Sprint(n)
	case float64:
		if !math.IsInf(n, 0) && !math.IsNaN(n) {
			return strconv.FormatFloat(n, 'f', -1, 64)
		}
	}
	return text
}
