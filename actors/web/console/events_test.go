package console

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/monitoring/history"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
)

func TestEventsHideUnauthorizedNames(t *testing.T) {
	viewer := func(o authz.Operation, r authz.Resource) bool { return o == authz.Describe && r.Name != "secret" }
	admin := func(authz.Operation, authz.Resource) bool { return true }
	for _, c := range []struct {
		attrs []any
		want  string // empty if the event is hidden
	}{
		{[]any{"topic", "secret", "partitions", 3}, ""},
		{[]any{"topic", "a", "group", "secret"}, ""},
		{[]any{"group", strings.Repeat("x", 300)}, ""},
		{[]any{"topics", []string{"a", "secret", "b"}, "peer", 3}, "peer: 3; topics: a, b"},
		{[]any{"principal", "", "peer", 3}, "peer: 3"},
		{[]any{"topics", "a,secret", "peer", 3}, "peer: 3; topics: a"},
		{[]any{"topics", "secret and 2 more", "peer", 3}, "peer: 3"},
		{[]any{"topic", "a", "principal", "User:x", "error", "secret-0 failed"}, "topic: a; principal: User:x"},
	} {
		var s history.Store
		slog.New(s.Handler()).With("event", "test").Info("message", c.attrs...)
		e := s.Read(history.Query{Events: 1}).Events[0]
		attrs, visible := visibleAttrs(e, viewer)
		if got := strings.Join(formatAttrs(attrs), "; "); got != c.want || visible != (c.want != "") {
			t.Errorf("%v: got %q and visible=%v, want %q", c.attrs, got, visible, c.want)
		}
		if attrs, _ := visibleAttrs(e, admin); len(attrs) != len(e.Attrs) {
			t.Errorf("%v: got %v for an administrator, want all attributes", c.attrs, attrs)
		}
	}
}

func TestEventsHideSanitizedNames(t *testing.T) {
	longest := strings.Repeat("x", 251)
	for _, denied := range []string{"secret\xff", longest + "12345", longest + "x\U0001F600"} {
		allows := func(o authz.Operation, r authz.Resource) bool { return o == authz.Describe && r.Name != denied }
		for key := range resourceAttrs {
			for name, want := range map[string]int{denied: 0, longest: 1, "café": 1} {
				e := history.Event{Attrs: []history.Attr{{Key: key, Value: protocol.SanitizeLabel(name)}}}
				if attrs, _ := visibleAttrs(e, allows); len(attrs) != want {
					t.Errorf("%s %q: got %d visible attributes, want %d", key, name, len(attrs), want)
				}
			}
		}
	}
}

func TestEventsPageMergesNodesAndFilters(t *testing.T) {
	c := New(Options{Node: fakeNode{reports: []history.Report{
		{Node: 1, Events: []history.Event{{At: 1, Kind: "node.lost", Level: int(slog.LevelWarn)}}},
		{Node: 2, Events: []history.Event{{At: 2, Kind: "topic.deleted", Attrs: []history.Attr{{Value: "<script>"}}}}},
	}}})
	defer c.Close()
	_, page := getPage(t, c, Path+"events")
	if _, older, _ := strings.Cut(page, "topic.deleted"); !strings.Contains(older, "WARN node.lost") {
		t.Errorf("want both events, newest first: %s", page)
	}
	for _, query := range []string{"problems=on", "find=LOST"} {
		_, page = getPage(t, c, Path+"events?"+query)
		if strings.Contains(page, "topic.deleted") || !strings.Contains(page, "node.lost") {
			t.Errorf("%s: want only node.lost: %s", query, page)
		}
	}
}
