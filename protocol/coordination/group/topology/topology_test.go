package topology

import (
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func parseTopics(names string) (all []kmsg.TopicInfo) {
	for name := range strings.FieldsSeq(names) {
		t := kmsg.TopicInfo{Topic: name}
		if at, n, ok := strings.Cut(name, "/"); ok {
			t.Topic = at
			fmt.Sscan(n, &t.NumPartitions)
		}
		all = append(all, t)
	}
	return all
}

// newSubtopology builds a subtopology from space-separated source, repartition source, sink and
// changelog topics. If copartitioned is set, all sources form one copartition group.
func newSubtopology(id, reads, repartitions, writes, logs string, copartitioned bool) Subtopology {
	s := Subtopology{
		SubtopologyID:           id,
		SourceTopics:            strings.Fields(reads),
		RepartitionSourceTopics: parseTopics(repartitions),
		RepartitionSinkTopics:   strings.Fields(writes),
		StateChangelogTopics:    parseTopics(logs),
	}
	if !copartitioned {
		return s
	}
	var g CopartitionGroup
	for i := range s.SourceTopics {
		g.SourceTopics = append(g.SourceTopics, int16(i))
	}
	for i := range s.RepartitionSourceTopics {
		g.RepartitionSourceTopics = append(g.RepartitionSourceTopics, int16(i))
	}
	s.CopartitionGroups = []CopartitionGroup{g}
	return s
}

func TestPlan(t *testing.T) {
	count := []Subtopology{
		newSubtopology("0", "in", "", "r", "", false), newSubtopology("1", "", "r", "", "log", false),
	}
	joined := []Subtopology{
		newSubtopology("0", "small", "", "r", "", false), newSubtopology("1", "large", "r", "", "log", true),
	}
	for _, test := range []struct {
		name, existing string
		subs           []Subtopology
		want           string
	}{
		{"missing internal topics", "in/4", count, "MissingInternalTopics log/4 r/4"},
		{"all topics exist", "in/4 r/4 log/4", count, "[4 4]"},
		{"missing source", "r/4", count, "MissingSourceTopics"},
		{"wrong changelog partition count", "in/4 r/4 log/3", count, "IncorrectlyPartitioned"},
		{"copartitioned repartition topic", "small/2 large/6", joined, "MissingInternalTopics log/6 r/6"},
		{"mismatched copartitioned sources", "a/2 b/3", []Subtopology{newSubtopology("0", "a b", "", "", "", true)},
			"IncorrectlyPartitioned"},
		{"independent sources", "a/2 b/3", []Subtopology{newSubtopology("0", "a b", "", "", "", false)}, "[3]"},
		{"explicit partition count", "in/4", []Subtopology{
			newSubtopology("0", "in", "", "r", "", false), newSubtopology("1", "", "r/7", "", "", false),
		}, "MissingInternalTopics r/7"},
		{"a loop", "", []Subtopology{
			newSubtopology("0", "", "a", "b", "", false), newSubtopology("1", "", "b", "a", "", false),
		}, "STREAMS_INVALID_TOPOLOGY"},
		{"too many tasks", "in/50001", []Subtopology{
			newSubtopology("0", "in", "", "", "", false), newSubtopology("1", "in", "", "", "", false),
		}, "STREAMS_INVALID_TOPOLOGY"},
		{"repartition topic without a producer", "in/1", []Subtopology{newSubtopology("0", "in", "r", "", "", false)},
			"STREAMS_INVALID_TOPOLOGY"},
	} {
		sizes := make(map[string]int)
		for _, topic := range parseTopics(test.existing) {
			sizes[topic.Topic] = int(topic.NumPartitions)
		}
		p, err := Plan(&Topology{Subtopologies: test.subs}, func(name string) int { return sizes[name] })
		got := fmt.Sprint(p.Tasks)
		if !p.Ready() {
			got = map[Status]string{
				MissingSourceTopics:    "MissingSourceTopics",
				IncorrectlyPartitioned: "IncorrectlyPartitioned",
				MissingInternalTopics:  "MissingInternalTopics",
			}[p.Status]
		}
		if err != nil {
			got = err.Kafka.Message
		}
		for _, m := range p.Missing {
			got += fmt.Sprintf(" %s/%d", m.Topic, m.NumPartitions)
		}
		if got != test.want {
			t.Errorf("%s: got %s (%s), want %s", test.name, got, p.Detail, test.want)
		}
	}
}

// Planning blocks other groups, so topic lookups must be linear in the topology size.
func TestPlanLookupsAreLinear(t *testing.T) {
	const many = 1000
	in, out := make([]string, many), make([]string, many)
	for i := range many {
		in[i], out[i] = fmt.Sprint("in", i), fmt.Sprint("out", i)
	}
	lookups := 0
	sizes := func(name string) int {
		lookups++
		return strings.Count(name, "in")
	}
	subs := []Subtopology{
		{SourceTopics: in, RepartitionSinkTopics: out}, {RepartitionSourceTopics: parseTopics(strings.Join(out, " "))},
	}
	if _, err := Plan(&Topology{Subtopologies: subs}, sizes); err != nil || lookups > 10*2*many {
		t.Errorf("%d topics: got %d lookups and error %v, want at most 10 per topic and nil", 2*many, lookups, err)
	}
}

func TestCheck(t *testing.T) {
	good := func() *Topology {
		return &Topology{
			Subtopologies: []Subtopology{
				newSubtopology("0", "in", "", "r", "", true), newSubtopology("1", "", "r", "", "log", true),
			},
		}
	}
	if err := Check(good()); err != nil {
		t.Fatal(err)
	}
	for name, mutate := range map[string]func(*Topology){
		"none":              func(t *Topology) { t.Subtopologies = nil },
		"an epoch below 0":  func(t *Topology) { t.Epoch = -1 },
		"the same id twice": func(t *Topology) { t.Subtopologies[1].SubtopologyID = "0" },
		"a long id": func(t *Topology) {
			t.Subtopologies[0].SubtopologyID = strings.Repeat("0", 33)
		},
		"a topic read twice": func(t *Topology) {
			t.Subtopologies[0].SourceTopics = []string{"in", "in"}
		},
		"source of two subtopologies": func(t *Topology) { t.Subtopologies[1].SourceTopics = []string{"in"} },
		"source regex": func(t *Topology) {
			t.Subtopologies[0].SourceTopicRegex = []string{"x.*"}
		},
		"explicit changelog partition count": func(t *Topology) {
			t.Subtopologies[1].StateChangelogTopics[0].NumPartitions = 3
		},
		"negative partition count": func(t *Topology) {
			t.Subtopologies[1].RepartitionSourceTopics[0].NumPartitions = -3
		},
		"copartition index too large": func(t *Topology) {
			t.Subtopologies[0].CopartitionGroups[0].SourceTopics[0] = 1
		},
		"negative copartition index": func(t *Topology) {
			t.Subtopologies[0].CopartitionGroups[0].SourceTopics[0] = -1
		},
		"oversized topology": func(t *Topology) {
			t.Subtopologies[0].SourceTopics[0] = strings.Repeat("x", MaxBytes)
		},
	} {
		bad := good()
		if mutate(bad); Check(bad) == nil {
			t.Errorf("%s: Check succeeded, want an error", name)
		}
	}
}

// Every string field must be limited, because one oversized string makes an entire describe
// response unreadable for Java clients.
func TestCheckRejectsOversizedStrings(t *testing.T) {
	good := &Topology{
		Subtopologies: []Subtopology{
			newSubtopology("0", "in", "", "r", "", true), newSubtopology("1", "", "r", "", "log", true),
		},
	}
	good.Subtopologies[1].StateChangelogTopics[0].Configs = make([]kmsg.TopicInfoConfig, 1)
	good.Subtopologies[1].RepartitionSourceTopics[0].Configs = make([]kmsg.TopicInfoConfig, 1)
	all := stringsOf(reflect.ValueOf(good).Elem())
	if err := Check(good); err != nil || len(all) != 10 {
		t.Fatalf("got %d strings and error %v, want 10 and nil", len(all), err)
	}
	for i, s := range all {
		original := s.String()
		if s.SetString(strings.Repeat("x", math.MaxInt16+1)); Check(good) == nil {
			t.Errorf("Check accepted 32,768 bytes in string %d (originally %q)", i, original)
		}
		s.SetString(original)
	}
}

func stringsOf(v reflect.Value) (all []reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		return []reflect.Value{v}
	case reflect.Slice:
		for i := range v.Len() {
			all = append(all, stringsOf(v.Index(i))...)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			all = append(all, stringsOf(v.Field(i))...)
		}
	}
	return all
}

// Size must account for elements that are much larger in memory than when encoded.
func TestSizeCoversMemoryUsage(t *testing.T) {
	const many = 10_000
	groups, configs := make([]CopartitionGroup, many), make([]kmsg.TopicInfoConfig, many)
	for name, test := range map[string]struct {
		sub      Subtopology
		itemSize uintptr
	}{
		"copartition groups": {Subtopology{CopartitionGroups: groups}, unsafe.Sizeof(groups[0])},
		"settings": {Subtopology{StateChangelogTopics: []kmsg.TopicInfo{{Configs: configs}}},
			unsafe.Sizeof(configs[0])},
	} {
		if size, actual := Size(&Topology{Subtopologies: []Subtopology{test.sub}}),
			int64(many*test.itemSize); size < actual || size > 2*actual {
			t.Errorf("%d %s use %d bytes, but Size returned %d", many, name, actual, size)
		}
	}
}
