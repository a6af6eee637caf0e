package kafkatools

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli/acls"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
)

func TestParseAddConfig(t *testing.T) {
	got, err := parseAddConfig("retention.ms=1,cleanup.policy=[compact,delete],segment.ms=")
	if err != nil || len(got) != 3 || *got[1].Value != "compact,delete" || got[1].Name != "cleanup.policy" ||
		*got[2].Value != "" {
		t.Errorf("%+v %v", got, err)
	}
	for _, wrong := range []string{"retention.ms", "=1", "a=[b,c"} {
		if got, err := parseAddConfig(wrong); err == nil {
			t.Errorf("parse %q: got %+v, want an error", wrong, got)
		}
	}
}

// The cases follow Kafka's documentation of --topic-partitions.
func TestTopicPartitions(t *testing.T) {
	for list, want := range map[string]string{
		"orders":        "orders/0 orders/1 orders/2 orders/3",
		"orders:1":      "orders/1",
		"orders:1-3":    "orders/1 orders/2",
		"orders:2-":     "orders/2 orders/3",
		"o.*:-1,audit:": "orders/0 audit/0 audit/1 audit/2 audit/3",
		":0":            "orders/0 audit/0",
		"order":         "",
	} {
		wanted, err := parseTopicPartitions(list)
		var got []string
		for _, topic := range []string{"orders", "audit"} {
			for p := range int32(4) {
				if err == nil && wanted(topic, p) {
					got = append(got, fmt.Sprintf("%s/%d", topic, p))
				}
			}
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: %q %v, want %q", list, got, err, want)
		}
	}
	for _, wrong := range []string{"a:b", "a:1:2", "a:1-2-3", "a:99999999999", "(:1"} {
		if _, err := parseTopicPartitions(wrong); err == nil {
			t.Errorf("invalid filter %q was accepted", wrong)
		}
	}
}

func TestFormatRecord(t *testing.T) {
	r := &kgo.Record{Key: []byte("k"), Partition: 1, Offset: 1 << 62, Headers: []kgo.RecordHeader{{Key: "a"}}}
	for set, want := range map[string]string{
		"": "null", "print.key=true": "k\tnull",
		"print.key=true print.offset=true key.separator=| null.literal=none": "Offset:4611686018427387904|k|none",
		"print.headers=true print.partition=true print.value=false":          "Partition:1\ta:null",
		"print.key=True print.epoch=TRUE print.value=no":                     "Epoch:0\tk",
		"value.deserializer=" + stringDeserializer:                           "null",
	} {
		set, err := javacompat.ParsePairs("--property", strings.Fields(set))
		form, wrong := newRecordFormatter(set)
		if err != nil || wrong != nil {
			t.Fatal(err, wrong)
		}
		if got := string(form.formatRecord(r)); got != want+"\n" {
			t.Errorf("%v: %q, want %q", set, got, want)
		}
	}
}

// Unsupported properties are rejected, and separators are used verbatim.
func TestFormatterProperties(t *testing.T) {
	r := &kgo.Record{Value: []byte("v"), Headers: []kgo.RecordHeader{{Key: "a"}, {Key: "b"}}}
	form, err := newRecordFormatter(map[string]string{
		"print.headers":     "true",
		"headers.separator": ";",
		"line.separator":    "|",
		"null.literal":      "",
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := string(form.formatRecord(r)); got != "a:;b:\tv|" {
		t.Errorf("%q", got)
	}
	for name, value := range map[string]string{
		"print.colour":       "true",
		"key-separator":      ":",
		"value.deserializer": "org.apache.kafka.common.serialization.LongDeserializer",
	} {
		if _, err := newRecordFormatter(map[string]string{name: value}); err == nil {
			t.Errorf("unsupported property %s=%s was accepted", name, value)
		}
	}
}

// Invoking the binary through a link named after a script runs that script.
func TestArgsForScriptName(t *testing.T) {
	for _, name := range []string{"/usr/bin/kafka-topics.sh", "kafka-topics.exe"} {
		if got := ArgsForScriptName([]string{name, "--list"}); !slices.Equal(got, []string{"kafka-topics", "--list"}) {
			t.Errorf("%s: %q", name, got)
		}
	}
	if got := ArgsForScriptName([]string{"troupe", "server"}); got != nil {
		t.Errorf("%q", got)
	}
}

// As in Kafka, --remove deletes only the specified ACLs.
func TestACLsToRemove(t *testing.T) {
	for _, wrong := range []aclsOptions{
		{}, {allow: []string{"User:a"}}, {operations: []string{"Read"}}, {consumer: true, topics: []string{"t"}},
		{consumer: true, groups: []string{"g"}}, {producer: true, txns: []string{"x"}},
		{topics: []string{"t"}, allow: []string{"a"}}, {topics: []string{"t"}, idempotent: true},
	} {
		wrong.remove, wrong.force, wrong.pattern = true, true, "literal"
		if got, err := wrong.buildSets(); err == nil {
			t.Errorf("%+v removes %+v", wrong, got)
		}
	}
	named := aclsOptions{
		remove:  true,
		force:   true,
		pattern: "literal",
		topics:  []string{"t"},
		allow:   []string{"User:a"},
	}
	sets, err := named.buildSets()
	if err != nil || len(sets) != 1 {
		t.Fatal(sets, err)
	}
	want := acls.ACL{
		Resource:  acls.Resource{Kind: kmsg.ACLResourceTypeTopic, Name: "t"},
		Pattern:   kmsg.ACLResourcePatternTypeLiteral,
		Subject:   acls.Subject{Permission: kmsg.ACLPermissionTypeAllow, Principal: "User:a", Host: "*"},
		Operation: kmsg.ACLOperationAll,
	}
	if got := sets[0].ACLs(); !slices.Equal(got, []acls.ACL{want}) {
		t.Errorf("got removal filters %+v, want only the exact ACL", got)
	}
}

// Group, client and user names are untrusted and may contain terminal escape sequences.
func TestOutputEscapesControlCharacters(t *testing.T) {
	var out strings.Builder
	malicious := "a\x1b]0;b\a\nc"
	r := &session{out: &out}
	r.print("%s\n", malicious)
	printRow(&out, malicious, 1)
	list := aclListing{"ACLs", nil, map[string][]string{}}
	list.add(acls.ACL{Resource: acls.Resource{Name: malicious}, Subject: acls.Subject{Principal: malicious, Host: malicious}})
	list.print(r)
	if got := out.String(); strings.ContainsAny(got, "\x1b\a") || strings.Contains(got, "\nc") {
		t.Errorf("%q", got)
	}
}

// As in Kafka, a space may separate --state or --type from its value.
func TestGroupStateAndTypeFilters(t *testing.T) {
	for line, want := range map[string]string{
		"--list --state Empty":                     "[empty] []",
		"--list --type Classic,consumer --state":   "[] [classic consumer]",
		"--list --state stable,empty --type=share": "[stable empty] [share]",
		"--list Empty":                             "",
		"--list --state Empty Stable":              "",
		"--list --state asleep":                    "",
		"--describe --state Empty":                 "",
		"--describe --type":                        "",
		"--delete --members":                       "",
	} {
		g := &groupsOptions{script: &script{}}
		c := g.command()
		err := c.ParseFlags(strings.Fields(line))
		if err == nil {
			err = c.Args(c, c.Flags().Args())
		}
		if err == nil {
			err = g.validate()
		}
		if got := fmt.Sprint(g.state.only, g.kind.only); (err == nil) != (want != "") || err == nil && got != want {
			t.Errorf("%s: %s %v, want %q", line, got, err, want)
		}
	}
}

func TestFormatPartitions(t *testing.T) {
	for want, set := range map[string]kadm.TopicsSet{
		"-": nil, "a:0": {"a": {0: {}}, "b": {}}, "a-b:0,2;c:1": {"a-b": {2: {}, 0: {}}, "c": {1: {}}},
	} {
		if got := formatPartitions(set); got != want {
			t.Errorf("%v: %s, want %s", set, got, want)
		}
	}
}
