package kafkatools

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli/acls"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
)

func TestConfigsToAdd(t *testing.T) {
	got, err := parseAddConfig("retention.ms=1,cleanup.policy=[compact,delete],segment.ms=")
	if err != nil || len(got) != 3 || *got[1].Value != "compact,delete" || got[1].Name != "cleanup.policy" || *got[2].Value != "" {
		t.Errorf("%+v %v", got, err)
	}
	for _, wrong := range []string{"retention.ms", "=1", "a=[b,c"} {
		if got, err := parseAddConfig(wrong); err == nil {
			t.Errorf("%q is %+v", wrong, got)
		}
	}
}

// Numbers are printed as Java does.
// What Kafka's documentation of --topic-partitions says of its patterns.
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
		wanted, err := places(list)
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
		if _, err := places(wrong); err == nil {
			t.Errorf("%q is understood", wrong)
		}
	}
}

func TestLinesOfRecords(t *testing.T) {
	r := &kgo.Record{Key: []byte("k"), Partition: 1, Offset: 1 << 62, Headers: []kgo.RecordHeader{{Key: "a"}}}
	for set, want := range map[string]string{
		"": "null", "print.key=true": "k\tnull", "print.key=true print.offset=true key.separator=| null.literal=none": "Offset:4611686018427387904|k|none",
		"print.headers=true print.partition=true print.value=false": "Partition:1\ta:null",
		"print.key=True print.epoch=TRUE print.value=no":            "Epoch:0\tk",
		"value.deserializer=" + asItIs:                              "null",
	} {
		set, err := javacompat.Pairs("--property", strings.Fields(set))
		form, wrong := printedBy(set)
		if err != nil || wrong != nil {
			t.Fatal(err, wrong)
		}
		if got := string(form.line(r)); got != want+"\n" {
			t.Errorf("%v: %q, want %q", set, got, want)
		}
	}
}

// What has no effect is refused, and what stands between parts is as it was typed.
func TestPropertiesOfTheConsoleConsumer(t *testing.T) {
	r := &kgo.Record{Value: []byte("v"), Headers: []kgo.RecordHeader{{Key: "a"}, {Key: "b"}}}
	form, err := printedBy(map[string]string{"print.headers": "true", "headers.separator": ";", "line.separator": "|", "null.literal": ""})
	if err != nil {
		t.Fatal(err)
	}
	if got := string(form.line(r)); got != "a:;b:\tv|" {
		t.Errorf("%q", got)
	}
	for name, value := range map[string]string{"print.colour": "true", "key-separator": ":", "value.deserializer": "org.apache.kafka.common.serialization.LongDeserializer"} {
		if _, err := printedBy(map[string]string{name: value}); err == nil {
			t.Errorf("%s=%s is taken", name, value)
		}
	}
}

// A link to the binary by a script's name is the script.
func TestCalledByAnotherName(t *testing.T) {
	for _, name := range []string{"/usr/bin/kafka-topics.sh", "kafka-topics.exe"} {
		if got := Called([]string{name, "--list"}); !slices.Equal(got, []string{"kafka-topics", "--list"}) {
			t.Errorf("%s: %q", name, got)
		}
	}
	if got := Called([]string{"troupe", "server"}); got != nil {
		t.Errorf("%q", got)
	}
}

// What --remove takes away is what it names, as with Kafka's script, and never all there is.
func TestACLsToRemove(t *testing.T) {
	for _, wrong := range []aclsOptions{
		{}, {allow: []string{"User:a"}}, {operations: []string{"Read"}}, {consumer: true, topics: []string{"t"}}, {consumer: true, groups: []string{"g"}}, {producer: true, txns: []string{"x"}},
		{topics: []string{"t"}, allow: []string{"a"}}, {topics: []string{"t"}, idempotent: true},
	} {
		wrong.remove, wrong.force, wrong.pattern = true, true, "literal"
		if got, err := wrong.buildSets(); err == nil {
			t.Errorf("%+v removes %+v", wrong, got)
		}
	}
	named := aclsOptions{remove: true, force: true, pattern: "literal", topics: []string{"t"}, allow: []string{"User:a"}}
	sets, err := named.buildSets()
	if err != nil || len(sets) != 1 {
		t.Fatal(sets, err)
	}
	want := acls.ACL{
		Resource: acls.Resource{Kind: kmsg.ACLResourceTypeTopic, Name: "t"}, Pattern: kmsg.ACLResourcePatternTypeLiteral,
		Subject: acls.Subject{Permission: kmsg.ACLPermissionTypeAllow, Principal: "User:a", Host: "*"}, Operation: kmsg.ACLOperationAll,
	}
	if got := sets[0].ACLs(); !slices.Equal(got, []acls.ACL{want}) {
		t.Errorf("other operations, or those from some hosts, go too: %+v", got)
	}
}

// Groups, clients and users are named by others, and a terminal would obey such a name.
func TestNamesAreNoCommands(t *testing.T) {
	var out strings.Builder
	evil := "a\x1b]0;b\a\nc"
	r := &run{out: &out}
	r.print("%s\n", evil)
	row(&out, evil, 1)
	list := aclListing{"ACLs", nil, map[string][]string{}}
	list.add(acls.ACL{Resource: acls.Resource{Name: evil}, Subject: acls.Subject{Principal: evil, Host: evil}})
	list.print(r)
	if got := out.String(); strings.ContainsAny(got, "\x1b\a") || strings.Contains(got, "\nc") {
		t.Errorf("%q", got)
	}
}

// A value of --state or --type may stand behind a blank, as Kafka's script takes it.
func TestGroupsOfAStateAndAType(t *testing.T) {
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
		g := &groupsRun{script: &script{}}
		c := g.command()
		err := c.ParseFlags(strings.Fields(line))
		if err == nil {
			err = c.Args(c, c.Flags().Args())
		}
		if err == nil {
			err = g.check()
		}
		if got := fmt.Sprint(g.state.only, g.kind.only); (err == nil) != (want != "") || err == nil && got != want {
			t.Errorf("%s: %s %v, want %q", line, got, err, want)
		}
	}
}

func TestPartitionsInALine(t *testing.T) {
	for names, want := range map[string]string{"": "-", "a-0": "a:0", "a-b-0 a-b-2 c-1": "a-b:0,2;c:1"} {
		if got := partitions(strings.Fields(names)); got != want {
			t.Errorf("%s: %s, want %s", names, got, want)
		}
	}
}
