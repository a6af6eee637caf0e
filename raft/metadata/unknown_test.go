package metadata

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// addUnknownFields adds unrecognized fields to every JSON object in raw whose type has an Unknown
// field.
func addUnknownFields(raw json.RawMessage, t reflect.Type) json.RawMessage {
	switch t.Kind() {
	case reflect.Pointer:
		return addUnknownFields(raw, t.Elem())

	case reflect.Struct:
		var fields map[string]json.RawMessage
		if json.Unmarshal(raw, &fields) != nil || fields == nil {
			return raw
		}
		l := layoutOf(t)
		for name, index := range l.fields {
			if value, ok := fields[name]; ok {
				fields[name] = addUnknownFields(value, t.FieldByIndex(index).Type)
			}
		}
		if l.unknown != nil {
			fields["Tomorrow"] = json.RawMessage(fmt.Sprintf(`{"Of":%q,"List":[1,2.5,null,"<&>"]}`, t.Name()))
			fields["Zulu"] = json.RawMessage(`18446744073709551615`)
		}
		return mustMarshal(fields)

	case reflect.Slice:
		var items []json.RawMessage
		if json.Unmarshal(raw, &items) != nil || items == nil {
			return raw
		}
		for at := range items {
			items[at] = addUnknownFields(items[at], t.Elem())
		}
		return mustMarshal(items)

	case reflect.Map:
		var items map[string]json.RawMessage
		if json.Unmarshal(raw, &items) != nil || items == nil {
			return raw
		}
		for k := range items {
			items[k] = addUnknownFields(items[k], t.Elem())
		}
		return mustMarshal(items)
	}
	return raw
}

func sameJSON(t *testing.T, a, b []byte) bool {
	t.Helper()
	canonical := func(b []byte) string {
		d := json.NewDecoder(bytes.NewReader(b))
		d.UseNumber()
		var v any
		if err := d.Decode(&v); err != nil {
			t.Fatalf("%s: %v", b, err)
		}
		out, _ := json.Marshal(v)
		return string(out)
	}
	return canonical(a) == canonical(b)
}

// newPopulatedFixture returns a fixture with nodes, listeners, a reassignment, configs and a
// recovery.
func newPopulatedFixture(t *testing.T) *fixture {
	h := newFixture(t, 4)
	value, node := "1000", NodeID(2)
	c := registerCommand(5, 500)
	c.RegisterNode.Node.Listeners = []Listener{{Name: "PLAINTEXT", Host: "h", Port: 9092}}
	h.mustApply(c)
	h.reassign(1, 2, 5)

	h.mustApply(Command{
		AlterConfigs: &AlterConfigs{Topic: &TopicID{1}, Set: map[string]*string{"retention.ms": &value}},
	})
	h.mustApply(Command{
		AlterConfigs: &AlterConfigs{Node: &node, Set: map[string]*string{"replica.selector.class": &value}},
	})
	h.mustApply(Command{
		RecordRecovery: &RecordRecovery{
			Recovery{
				Lost:          []NodeID{4},
				RaftGroups:    []RecoveredRaftGroup{{RaftGroup: 256, Name: "t-0", Node: 1}},
				Unrecoverable: []string{"x-0"},
			},
		},
	})
	return h
}

// Every type in an image, including types added later, must have an Unknown field.
func TestUnknownFieldPresentInAllImageTypes(t *testing.T) {
	parts := buildLayouts(reflect.TypeFor[snapshot]())
	delete(parts, reflect.TypeFor[nextFields]())
	for part, l := range parts {
		if l.unknown == nil {
			t.Errorf("%v has no field Unknown", part)
		}
	}
	if len(parts) < 9 {
		t.Errorf("got %d image types, want at least 9: %v", len(parts), parts)
	}
}

// A newer version's fields survive a restore, further commands and a new snapshot.
func TestUnknownFieldsPreservedInSnapshot(t *testing.T) {
	h := newPopulatedFixture(t)
	plain := h.m.Snapshot()
	newer := append([]byte{snapshotVersion}, addUnknownFields(plain[1:], reflect.TypeFor[snapshot]())...)
	if n := strings.Count(string(newer), "Tomorrow"); n < 15 {
		t.Fatalf("got %d unknown fields, want at least 15: %s", n, newer)
	}

	if err := h.m.Restore(newer); err != nil {
		t.Fatal(err)
	}
	if !sameJSON(t, h.m.Snapshot()[1:], newer[1:]) {
		t.Fatalf("round trip: got\n%s\nwant\n%s", h.m.Snapshot(), newer)
	}

	// These commands copy a node, a partition and a topic.
	for _, c := range []Command{
		{SetMaintenance: &SetMaintenance{Node: 2, On: true}},
		{AlterReplicas: &AlterReplicas{RaftGroup: h.partition().RaftGroup, Targets: voterTargets(2, 1)}},
		{CreatePartitions: &CreatePartitions{ID: TopicID{1}, From: 1, Placement: [][]NodeID{{1}}}},
	} {
		h.mustApply(c)
	}

	i := h.m.Image()
	for name, unknown := range map[string]Unknown{
		"image":                i.Unknown,
		"node":                 i.Nodes[2].Unknown,
		"listener":             i.Nodes[5].Listeners[0].Unknown,
		"level range":          i.Nodes[5].Features[ClusterVersion].Unknown,
		"topic":                i.Topics["t"].Unknown,
		"partition":            i.Partition("t", 0).Unknown,
		"replica":              i.Partition("t", 0).Replicas[0].Unknown,
		"recovery":             i.Recoveries[0].Unknown,
		"recovered Raft group": i.Recoveries[0].RaftGroups[0].Unknown,
	} {
		if !strings.Contains(string(unknown), "Tomorrow") {
			t.Errorf("%s: got unknown fields %q, want them to include Tomorrow", name, unknown)
		}
	}
	if got := i.Partition("t", 1).Unknown; got != "" {
		t.Errorf("new partition: got unknown fields %q, want none", got)
	}
}

// A newer version's command re-encodes to identical bytes, and its unknown fields reach the image.
func TestUnknownFieldsPreservedInCommand(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(sampleCommands())) {
		data := mustEncode(t, sampleCommands()[name])
		newer := append([]byte{commandVersion}, addUnknownFields(data[1:], reflect.TypeFor[Command]())...)
		newer = bytes.Replace(newer, []byte(`":{`), []byte(`":{"Added":[{}],`), 1)
		newer = bytes.Replace(newer, []byte(`,}`), []byte(`}`), 1)

		decoded, err := Decode(newer)
		if err != nil {
			t.Fatalf("%s: %s: %v", name, newer, err)
		}
		if again := mustEncode(t, decoded); !bytes.Equal(again, newer) {
			t.Errorf("%s: round trip changed %s to %s", name, newer, again)
		}
	}

	// A newer node registers with unknown fields.
	h := newFixture(t, 3)
	data := mustEncode(t, registerCommand(2, initialIncarnation(2)))
	newer := append([]byte{commandVersion}, addUnknownFields(data[1:], reflect.TypeFor[Command]())...)
	h.index++
	if _, err := h.m.Apply(h.index, 1, newer); err != nil {
		t.Fatalf("apply %s: %v", newer, err)
	}
	node := h.m.Image().Nodes[2]
	if !strings.Contains(string(node.Unknown), "Tomorrow") {
		t.Errorf("node: got unknown fields %q, want them to include Tomorrow", node.Unknown)
	}
	if got := node.Features[ClusterVersion].Unknown; !strings.Contains(string(got), "Tomorrow") {
		t.Errorf("level range: got unknown fields %q, want them to include Tomorrow", got)
	}

	// A registration after a downgrade replaces the node's unknown fields.
	h.mustApply(registerCommand(2, initialIncarnation(2)))
	if n := h.m.Image().Nodes[2]; n.Unknown != "" {
		t.Errorf("got unknown fields %q after a downgrade, want none", n.Unknown)
	}
}

// Image types also preserve unknown fields when nested in RPC messages.
func TestUnknownFieldsPreservedInRPCTypes(t *testing.T) {
	type message struct {
		Node  Node
		Nodes []*Node `json:"Nodes,omitempty"`
	}
	in := []byte(`{"Node":{"ID":1,"Zone":"z"},` +
		`"Nodes":[{"ID":2,"Listeners":[{"Name":"P","Port":1,"TLS":true}],"Zone":"y"},null],"Else":1}`)

	var m message
	if err := Unmarshal(in, &m); err != nil {
		t.Fatalf("unmarshal: %v", err)
	}
	if m.Node.ID != 1 {
		t.Fatalf("got node ID %v, want 1", m.Node.ID)
	}
	if got := m.Nodes[0].Listeners[0].Port; got != 1 {
		t.Fatalf("got port %v, want 1", got)
	}

	out, err := Marshal(m)
	if err != nil {
		t.Fatalf("marshal: %v", err)
	}
	for _, field := range []string{`"Zone":"z"`, `"Zone":"y"`, `"TLS":true`} {
		if !strings.Contains(string(out), field) {
			t.Errorf("got %s, want it to contain %s", out, field)
		}
	}

	for _, bad := range []string{``, `{`, `[]`, `{"Node":{"ID":"x"}}`, `{"Node":{}}{}`} {
		if err := Unmarshal([]byte(bad), new(message)); err == nil {
			t.Errorf("invalid input %s was accepted", bad)
		}
	}
}
