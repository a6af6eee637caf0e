package config_test

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

var update = flag.Bool("update", false, "write docs/reference/configuration.md")

const referencePath = "../../../../docs/reference/configuration.md"

// groups are the headings of the page, in order.
var groups = []string{"Node", "Cluster", "Network", "Disk", "Process", "Telemetry", "Kafka"}

// TestConfigReferenceUpToDate compares the configuration reference with the schema. With -update,
// it regenerates the reference.
func TestConfigReferenceUpToDate(t *testing.T) {
	for _, s := range config.Settings {
		if !slices.Contains(groups, s.Group) {
			t.Errorf("%s belongs to undocumented group %q", s.Name, s.Group)
		}
	}
	want := renderReference()
	if *update {
		if err := os.WriteFile(referencePath, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(referencePath)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("configuration.md is out of date: run go test ./cmd/troupe/internal/config -update")
	}
}

func renderReference() string {
	var b strings.Builder
	b.WriteString(`# Configuration

Generated from the schema (` + "`cmd/troupe/internal/config`, `protocol/configdef`" + `) by ` +
		"`go test ./cmd/troupe/internal/config -update`" + `.

You can specify each setting as a troupe.yaml key (dotted or nested), a flag of the same name, or an environment variable, such as TROUPE_NODE_ID for node.id. The order of precedence is flag, environment variable, file, default.
` + "`troupe server --check-config`" + ` reports all configuration errors, or prints the effective configuration.
See [config-values.md](config-values.md) for value syntax and for loading secrets with config providers.

You can also use a Kafka ` + "`server.properties`" + ` file. [kafka-settings.md](kafka-settings.md) lists the settings that are translated, ignored or rejected, and the handling of unknown names.
`)
	for _, group := range groups {
		fmt.Fprintf(&b, "\n## %s\n| Setting | Default | Description |\n|---|---|---|\n", group)
		for _, s := range config.Settings {
			if s.Group == group {
				fmt.Fprintf(&b, "| `%s` | %s | %s |\n", s.Name, inlineCode(defaultOf(s)), escapeCell(s.Doc))
			}
		}
	}
	b.WriteString("\n" +
		"## Other Kafka settings\n" +
		"Specify these settings in the file, with --set name=value, or as environment " +
		"variables (TROUPE_LOG_RETENTION_MS for log.retention.ms).\n\n" +
		"| Setting | Default | Description |\n" +
		"|---|---|---|\n")
	for _, c := range configdef.BrokerSettings {
		if _, ok := config.Find(c.Name); !ok && c.Support == configdef.Implemented {
			fmt.Fprintf(&b, "| `%s` | %s | %s |\n", c.Name, inlineCode(c.Default), describeBrokerSetting(c.Name, c.Doc))
		}
	}
	writeClusterSettings(&b)
	b.WriteString("\n" +
		"## Topics\n" +
		"Configure topics with CreateTopics and IncrementalAlterConfigs (`kafka-configs.sh`). " +
		"A topic without an override inherits the broker setting in the last column.\n\n" +
		"| Setting | Default | Description | Broker setting |\n" +
		"|---|---|---|---|\n")
	for _, c := range configdef.TopicSettings {
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n",
			c.Name, inlineCode(c.Default), escapeCell(c.Doc), inlineCode(c.Broker))
	}
	return b.String()
}

func writeClusterSettings(b *strings.Builder) {
	b.WriteString("\n" +
		"## Cluster-wide settings\n" +
		"Give these settings the same value on every node. The cluster " +
		"[compares them](config-values.md#settings-that-differ-between-nodes).\n\n" +
		"| While nodes differ | Settings |\n" +
		"|---|---|\n")
	for _, row := range []struct {
		scope  configdef.Scope
		effect string
	}{
		{configdef.ClusterLongest, "The largest limit of the members applies"},
		{configdef.ClusterUnanimous, "Only what all members permit applies"},
		{configdef.ClusterWide, "Each node applies its own value, except for a missing authorizer"},
		{configdef.ClusterAdvisory, "Each node applies its own value, and a new node still receives replicas"},
	} {
		var names []string
		for _, s := range configdef.ClusterSettings {
			if s.Scope == row.scope {
				names = append(names, inlineCode(s.Name))
			}
		}
		fmt.Fprintf(b, "| %s | %s |\n", row.effect, strings.Join(names, ", "))
	}
}

// describeBrokerSetting returns doc, or a reference to the topic setting that has the same text.
func describeBrokerSetting(name, doc string) string {
	for _, topic := range configdef.TopicSettings {
		if topic.Broker == name && topic.Doc == doc {
			return "Default of the [topic's](#topics) " + inlineCode(topic.Name) + "."
		}
	}
	return escapeCell(doc)
}

func defaultOf(s config.Setting) string {
	for _, c := range configdef.BrokerSettings {
		if s.Kafka && c.Name == s.Name {
			return c.Default
		}
	}
	return s.Default
}

func inlineCode(s string) string {
	if s == "" {
		return ""
	}
	return "`" + s + "`"
}

func escapeCell(s string) string { return strings.ReplaceAll(s, "|", "\\|") }
