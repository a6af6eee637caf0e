package configdef

import (
	"slices"
	"strings"
	"testing"
)

func TestParseEverySetting(t *testing.T) {
	for _, table := range [][]Setting{BrokerSettings, TopicSettings, GroupSettings, ClientMetricsSettings} {
		for i := range table {
			s := &table[i]
			if _, err := s.Parse("hunter2${env:X}"); err == nil || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%s with a placeholder: got %v, want an error without the value", s.Name, err)
			}
			if s.Default == "" {
				continue
			}
			if v, err := s.Parse("\t " + s.Default + " \r\n"); err != nil || v != s.DefaultValue() {
				t.Errorf("%s with padding: got %q, %v, want %q", s.Name, v.Text(), err, s.Default)
			}
			if v, err := s.ParseStored(" " + s.Default + "\t"); err != nil || v != s.DefaultValue() {
				t.Errorf("%s stored with padding: got %q, %v, want %q", s.Name, v.Text(), err, s.Default)
			}
		}
	}
}

func TestParseCanonicalText(t *testing.T) {
	for _, c := range [][3]string{
		{"num.partitions", "+010", "10"},
		{"delete.topic.enable", "TRUE ", "true"},
		{"unclean.leader.election.enable", "False", "false"},
		{"log.cleaner.min.cleanable.ratio", "0.25d", "0.25"},
		{"log.cleanup.policy", "compact , delete", "compact,delete"},
		{"group.consumer.migration.policy", "DISABLED", "disabled"},
		{"listener.name.a.ssl.key.password", " a b\n", "a b"},
		{"ssl.principal.mapping.rules", "RULE:(?<n>.*)/${n}/", "RULE:(?<n>.*)/${n}/"},
	} {
		if v, err := Broker(c[0]).Parse(c[1]); err != nil || v.Text() != c[2] {
			t.Errorf("%s=%q: got %q, %v, want %q", c[0], c[1], v.Text(), err, c[2])
		}
	}
}

func TestParseRejectsInvalidValues(t *testing.T) {
	for name, values := range map[string][]string{
		"num.partitions":                      {"", "0", "1 0", "1_0", "0x10", "1.0", "2147483648"},
		"log.retention.ms":                    {"-2", "9223372036854775808"},
		"delete.topic.enable":                 {"", "1", "yes"},
		"log.cleaner.min.cleanable.ratio":     {"NaN", "1.1", "0.5dd"},
		"log.cleaner.io.max.bytes.per.second": {"NaN", "inf", "1_0", "0"},
		"compression.type":                    {"GZIP"},
		"group.consumer.assignors":            {"", ",", "range,other"},
		"background.threads":                  {"many"},
		"no.such.setting":                     {"1"},
	} {
		for _, text := range values {
			if _, err := ParseBroker(map[string]string{name: text}); err == nil ||
				!strings.Contains(err.Error(), name) {
				t.Errorf("%s=%q: got %v, want an error that names the setting", name, text, err)
			}
		}
	}
}

// A topic or group setting inherits its broker setting's Value, so their accessors must agree.
func TestInheritedSettingsHaveSameType(t *testing.T) {
	for _, s := range slices.Concat(TopicSettings, GroupSettings) {
		if s.Broker != "" && Broker(s.Broker).Type != s.Type {
			t.Errorf("%s and %s have different types", s.Name, s.Broker)
		}
	}
}
