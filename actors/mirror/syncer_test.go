package mirror

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/raft/metadata"
)

type fixedLayout struct {
	source.Remote
	layout source.Layout
}

func (f fixedLayout) Layout(context.Context, []string) (source.Layout, error) { return f.layout, nil }

func TestHiddenRegistryDiffersFromAbsentRegistry(t *testing.T) {
	for _, c := range []struct {
		url, exclude   string
		response, want error
	}{
		{"http://a", "", kerr.TopicAuthorizationFailed, errRegistryHidden},
		{"http://a", "", kerr.UnknownTopicOrPartition, nil},
		{"http://a", metadata.Schemas, kerr.TopicAuthorizationFailed, nil},
		{"", "", kerr.TopicAuthorizationFailed, nil},
	} {
		selector, err := source.NewSelector(metadata.MirrorOptions{Topics: "orders", ExcludeTopics: c.exclude})
		if err != nil {
			t.Fatal(err)
		}
		layout := source.Layout{Topics: map[string]source.Topic{metadata.Schemas: {Err: c.response}}}
		s := syncer{client: fixedLayout{layout: layout}, selector: selector}
		image := &metadata.Image{Nodes: map[metadata.NodeID]*metadata.Node{1: {RegistryURL: c.url}}}
		if err := s.probeRegistry(t.Context(), image); !errors.Is(err, c.want) {
			t.Errorf("%+v: got error %v", c, err)
		}
		if got := lacksRegistry(layout); got != errors.Is(c.response, kerr.UnknownTopicOrPartition) {
			t.Errorf("%+v: lacksRegistry returned %t", c, got)
		}
	}
}
