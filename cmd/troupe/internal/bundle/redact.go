package bundle

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// redacted replaces text that is not on an allowlist.
const redacted = "[redacted]"

// The allowlists contain only fields whose values are numbers or constants of the build, and the
// random cluster ID.
var (
	allowedJSONFields = []string{
		"cluster_id", "code", "kind", "metadata_role", "severity", "state", "version",
	}
	allowedLabels = []string{
		"api", "cluster_id", "cpu_mode", "direction", "error", "follower_id", "go_memory_type", "goversion",
		"le", "mechanism", "node_id", "outcome", "partition", "peer", "quantile", "quota", "result",
		"redelivery", "resource", "rpc_type", "source", "stage", "state", "target_node", "traffic_class", "type",
		"version",
	}
	internalTopics = []string{"__meta", metadata.ConsumerOffsets, metadata.TransactionState, metadata.ShareGroupState}
)

// Redactor removes names from the files of one bundle. The zero value is ready to use.
type Redactor struct {
	pseudonyms map[string]map[string]string // by kind and name
}

// pseudonym returns the replacement for a name of the given kind, allocating it on first use.
func (r *Redactor) pseudonym(kind, name string) string {
	isInternalTopic := kind == "topic" && slices.Contains(internalTopics, name)
	if name == "" || isInternalTopic {
		return name
	}

	if r.pseudonyms == nil {
		r.pseudonyms = map[string]map[string]string{}
	}
	if r.pseudonyms[kind] == nil {
		r.pseudonyms[kind] = map[string]string{}
	}

	known := r.pseudonyms[kind]
	if known[name] == "" {
		known[name] = kind + strconv.Itoa(len(known)+1)
	}
	return known[name]
}

// JSON redacts the string values of an admin API response. Object keys are retained, so the response
// must not contain maps that are keyed by name.
func (r *Redactor) JSON(text []byte) []byte {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var v any
	if d.Decode(&v) != nil {
		v = redacted
	}

	out, _ := json.MarshalIndent(r.redactValue("", v), "", "  ") // decoded JSON is always encodable
	return append(out, '\n')
}

func (r *Redactor) redactValue(field string, value any) any {
	switch v := value.(type) {
	case map[string]any:
		// Pseudonyms are numbered on first use, so sorting the keys makes them deterministic.
		for _, key := range slices.Sorted(maps.Keys(v)) {
			v[key] = r.redactValue(key, v[key])
		}
	case []any:
		for i := range v {
			v[i] = r.redactValue(field, v[i])
		}
	case string:
		return r.redactString(field, v)
	}
	return value
}

// partitionSuffix matches the partition number in a name such as "orders-12".
var partitionSuffix = regexp.MustCompile(`-\d+$`)

func (r *Redactor) redactString(field, value string) string {
	switch field {
	case "topic", "rack":
		return r.pseudonym(field, value)
	case "partition":
		suffix := partitionSuffix.FindString(value)
		return r.pseudonym("topic", strings.TrimSuffix(value, suffix)) + suffix
	}

	if value == "" || slices.Contains(allowedJSONFields, field) {
		return value
	}
	return redacted
}

// redactLines applies redact to each non-empty line.
func redactLines(text []byte, redact func(line string) string) []byte {
	lines := strings.Split(string(text), "\n")
	for i, line := range lines {
		if line != "" {
			lines[i] = redact(line)
		}
	}
	return []byte(strings.Join(lines, "\n"))
}

// Syntax of the Prometheus text format.
var (
	metricLabel   = regexp.MustCompile(`(\w+)="((?:[^"\\]|\\.)*)"`)
	metricSample  = regexp.MustCompile(`^\w+(\{(` + metricLabel.String() + `,?)*\})? ([-+.e\d]+|[-+]Inf|NaN)$`)
	metricComment = regexp.MustCompile(`^# (HELP|TYPE) `)
)

// Metrics redacts a Prometheus scrape. Label values become pseudonyms, so series remain distinct.
func (r *Redactor) Metrics(text []byte) []byte {
	return redactLines(text, func(line string) string {
		if metricComment.MatchString(line) {
			return line
		}
		if !metricSample.MatchString(line) {
			return "# " + redacted
		}

		return metricLabel.ReplaceAllStringFunc(line, func(label string) string {
			name, quoted, _ := strings.Cut(label, "=")
			if slices.Contains(allowedLabels, name) {
				return label
			}
			return fmt.Sprintf("%s=%q", name, r.pseudonym(name, quoted[1:len(quoted)-1]))
		})
	})
}

// Syntax of runtime profiles with debug=1. profileData matches headers, samples and memory statistics.
var (
	profileData = regexp.MustCompile(
		`^(goroutine profile: total \d+|(heap profile: )?[\d :\[\]]+@( heap/\d+|( 0x[\da-f]+)*)|` +
			`# runtime\.MemStats|# \w+ = ([-+.e\d /\[\]]+|true|false))$`)
	profileFrame = regexp.MustCompile(`^(#\t0x[\da-f]+\t+[^\t]+\t+)(?:.*/)?([^/]+:\d+)$`)
)

// Profile redacts a goroutine or heap profile. It removes goroutine labels and source directories.
func (*Redactor) Profile(text []byte) []byte {
	return redactLines(text, func(line string) string {
		if m := profileFrame.FindStringSubmatch(line); m != nil {
			return m[1] + m[2]
		}
		if profileData.MatchString(line) {
			return line
		}
		return "# " + redacted
	})
}

// Readiness redacts a /readyz response.
func (*Redactor) Readiness(text []byte) []byte {
	if string(text) == "ready\n" {
		return text
	}
	return []byte(redacted + "\n")
}

// Syntax of config.Config.String.
var (
	settingLine = regexp.MustCompile(`^([\w.-]+): (".*")$|^# ([\w.-]+) is set$`)
	plainValue  = regexp.MustCompile(`^"[\w.,% -]*"$`) // excludes placeholders
	namedPrefix = regexp.MustCompile(`^(?:listener\.name|config\.providers)\.([^.]+)`)
)

// Config redacts a node configuration.
func (r *Redactor) Config(text []byte) []byte {
	return redactLines(text, func(line string) string {
		m := settingLine.FindStringSubmatch(line)
		if m == nil {
			return "# " + redacted
		}

		name := m[1] + m[3] // Only one of the pattern's alternatives has matched.
		value := m[2]
		isSafe := configdef.VisibilityOf(name) == configdef.Public && plainValue.MatchString(value)
		if value != `""` && !isSafe {
			value = strconv.Quote(redacted)
		}

		if at := namedPrefix.FindStringSubmatchIndex(name); at != nil {
			name = name[:at[2]] + r.pseudonym("name", name[at[2]:at[3]]) + name[at[3]:]
		}
		return name + ": " + value
	})
}
