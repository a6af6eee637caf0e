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

func topics(names string) (all []kmsg.TopicInfo) {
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

// sub is a subtopology that reads topics and repartition topics, writes to others of these, and has
// changelogs; all that it reads goes together if it is to.
func sub(id, reads, repartitions, writes, logs string, together bool) Subtopology {
	s := Subtopology{SubtopologyID: id, SourceTopics: strings.Fields(reads), RepartitionSourceTopics: topics(repartitions),
		RepartitionSinkTopics: strings.Fields(writes), StateChangelogTopics: topics(logs)}
	if !together {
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
	count := []Subtopology{sub("0", "in", "", "r", "", false), sub("1", "", "r", "", "log", false)}
	joined := []Subtopology{sub("0", "small", "", "r", "", false), sub("1", "large", "r", "", "log", true)}
	for _, test := range []struct {
		name, there string
		subs        []Subtopology
		want        string
	}{
		{"what is missing is made", "in/4", count, "MissingInternalTopics log/4 r/4"},
		{"all is there", "in/4 r/4 log/4", count, "[4 4]"},
		{"nothing to read", "r/4", count, "MissingSourceTopics"},
		{"another size than it is to have", "in/4 r/4 log/3", count, "IncorrectlyPartitioned"},
		{"what is read together has as many partitions", "small/2 large/6", joined, "MissingInternalTopics log/6 r/6"},
		{"two that cannot be read together", "a/2 b/3", []Subtopology{sub("0", "a b", "", "", "", true)}, "IncorrectlyPartitioned"},
		{"two that need not be", "a/2 b/3", []Subtopology{sub("0", "a b", "", "", "", false)}, "[3]"},
		{"a number of the application's", "in/4", []Subtopology{sub("0", "in", "", "r", "", false), sub("1", "", "r/7", "", "", false)}, "MissingInternalTopics r/7"},
		{"a loop", "", []Subtopology{sub("0", "", "a", "b", "", false), sub("1", "", "b", "a", "", false)}, "STREAMS_INVALID_TOPOLOGY"},
		{"more tasks than can be shared out in a turn", "in/50001", []Subtopology{sub("0", "in", "", "", "", false), sub("1", "in", "", "", "", false)}, "STREAMS_INVALID_TOPOLOGY"},
		{"nobody writes it", "in/1", []Subtopology{sub("0", "in", "r", "", "", false)}, "STREAMS_INVALID_TOPOLOGY"},
	} {
		sizes := make(map[string]int)
		for _, topic := range topics(test.there) {
			sizes[topic.Topic] = int(topic.NumPartitions)
		}
		p, err := Plan(&Topology{Subtopologies: test.subs}, func(name string) int { return sizes[name] })
		got := fmt.Sprint(p.Tasks)
		if !p.Ready() {
			got = map[Status]string{MissingSourceTopics: "MissingSourceTopics", IncorrectlyPartitioned: "IncorrectlyPartitioned", MissingInternalTopics: "MissingInternalTopics"}[p.Status]
		}
		if err != nil {
			got = err.Kafka.Message
		}
		for _, m := range p.Missing {
			got += fmt.Sprintf(" %s/%d", m.Topic, m.NumPartitions)
		}
		if got != test.want {
			t.Errorf("%s: %s (%s), want %s", test.name, got, p.Detail, test.want)
		}
	}
}

// TestPlanLooksOnce: a coordinator has other groups, too.
func TestPlanLooksOnce(t *testing.T) {
	const many = 1000
	in, out := make([]string, many), make([]string, many)
	for i := range many {
		in[i], out[i] = fmt.Sprint("in", i), fmt.Sprint("out", i)
	}
	looks := 0
	sizes := func(name string) int { looks++; return strings.Count(name, "in") }
	subs := []Subtopology{{SourceTopics: in, RepartitionSinkTopics: out}, {RepartitionSourceTopics: topics(strings.Join(out, " "))}}
	if _, err := Plan(&Topology{Subtopologies: subs}, sizes); err != nil || looks > 10*2*many {
		t.Errorf("%d topics are looked at %d times: %v", 2*many, looks, err)
	}
}

func TestCheck(t *testing.T) {
	good := func() *Topology {
		return &Topology{Subtopologies: []Subtopology{sub("0", "in", "", "r", "", true), sub("1", "", "r", "", "log", true)}}
	}
	if err := Check(good()); err != nil {
		t.Fatal(err)
	}
	for name, spoil := range map[string]func(*Topology){
		"none":                func(t *Topology) { t.Subtopologies = nil },
		"an epoch below 0":    func(t *Topology) { t.Epoch = -1 },
		"the same id twice":   func(t *Topology) { t.Subtopologies[1].SubtopologyID = "0" },
		"a long id":           func(t *Topology) { t.Subtopologies[0].SubtopologyID = strings.Repeat("0", 33) },
		"a topic read twice":  func(t *Topology) { t.Subtopologies[0].SourceTopics = []string{"in", "in"} },
		"a topic of two":      func(t *Topology) { t.Subtopologies[1].SourceTopics = []string{"in"} },
		"an expression":       func(t *Topology) { t.Subtopologies[0].SourceTopicRegex = []string{"x.*"} },
		"a changelog's size":  func(t *Topology) { t.Subtopologies[1].StateChangelogTopics[0].NumPartitions = 3 },
		"a size below 0":      func(t *Topology) { t.Subtopologies[1].RepartitionSourceTopics[0].NumPartitions = -3 },
		"a place out of it":   func(t *Topology) { t.Subtopologies[0].CopartitionGroups[0].SourceTopics[0] = 1 },
		"a place before it":   func(t *Topology) { t.Subtopologies[0].CopartitionGroups[0].SourceTopics[0] = -1 },
		"more than is stored": func(t *Topology) { t.Subtopologies[0].SourceTopics[0] = strings.Repeat("x", MaxBytes) },
	} {
		bad := good()
		if spoil(bad); Check(bad) == nil {
			t.Errorf("%s: it is taken for a topology", name)
		}
	}
}

// Whichever string of a topology is too long for Java's clients, it is refused: they could not read
// an answer that describes its group among others.
func TestNoStringOfATopologyIsTooLongToBeRead(t *testing.T) {
	good := &Topology{Subtopologies: []Subtopology{sub("0", "in", "", "r", "", true), sub("1", "", "r", "", "log", true)}}
	good.Subtopologies[1].StateChangelogTopics[0].Configs = make([]kmsg.TopicInfoConfig, 1)
	good.Subtopologies[1].RepartitionSourceTopics[0].Configs = make([]kmsg.TopicInfoConfig, 1)
	all := stringsOf(reflect.ValueOf(good).Elem())
	if err := Check(good); err != nil || len(all) != 10 {
		t.Fatalf("%d strings, %v", len(all), err)
	}
	for i, s := range all {
		was := s.String()
		if s.SetString(strings.Repeat("x", math.MaxInt16+1)); Check(good) == nil {
			t.Errorf("string %d, which was %q, may have 32,768 bytes", i, was)
		}
		s.SetString(was)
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

// TestSizeIsWhatIsTaken: some of what is short on the wire is not in memory.
func TestSizeIsWhatIsTaken(t *testing.T) {
	const many = 10_000
	groups, configs := make([]CopartitionGroup, many), make([]kmsg.TopicInfoConfig, many)
	for name, test := range map[string]struct {
		sub   Subtopology
		takes uintptr
	}{
		"copartition groups": {Subtopology{CopartitionGroups: groups}, unsafe.Sizeof(groups[0])},
		"settings":           {Subtopology{StateChangelogTopics: []kmsg.TopicInfo{{Configs: configs}}}, unsafe.Sizeof(configs[0])},
	} {
		if size, takes := Size(&Topology{Subtopologies: []Subtopology{test.sub}}), int64(many*test.takes); size < takes || size > 2*takes {
			t.Errorf("%d %s take %d bytes, and are charged with %d", many, name, takes, size)
		}
	}
}
