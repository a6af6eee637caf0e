package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

type fixedLayout struct {
	source.Remote
	layout source.Layout
}

func (f fixedLayout) Layout(context.Context, []string) (source.Layout, error) { return f.layout, nil }

func (fixedLayout) Settings(context.Context, []string) map[string]source.Settings { return nil }

// committingCluster counts its commits. Commands that arrive together share a commit.
type committingCluster struct {
	topicadmin.Cluster
	node        *nodectx.Node
	maxReplicas int

	mu      sync.Mutex
	commits map[time.Time]bool
	topics  int
}

func (c *committingCluster) Image() *metadata.Image               { return c.node.Image() }
func (c *committingCluster) AwaitBootstrap(context.Context) error { return nil }
func (c *committingCluster) MaxReplicasPerNode() int              { return c.maxReplicas }
func (c *committingCluster) Setting(name string) configdef.Value  { return c.node.Setting(name) }

func (c *committingCluster) TopicSetting(t *metadata.Topic, name string) configdef.Value {
	return c.node.TopicSetting(t, name)
}

func (c *committingCluster) Place(context.Context, supervisor.Request) (metadata.Result, error) {
	c.node.Wait(time.Millisecond)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.commits[time.Now()] = true
	c.topics++
	return metadata.Result{}, nil
}

func TestNewTopicsShareCommitsAndReplicaLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const topics, maxReplicas = 300, 290
		layout := source.Layout{Topics: map[string]source.Topic{}}
		for i := range topics {
			layout.Topics[fmt.Sprint("t", i)] = source.Topic{Partitions: make([]source.Partition, 1), Replicas: 1}
		}

		node := nodectx.New(nodectx.Options{Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
		image := *node.Image()
		image.Nodes = map[metadata.NodeID]*metadata.Node{1: {ID: 1}}
		node.SetImage(&image)
		cluster := &committingCluster{node: node, maxReplicas: maxReplicas, commits: map[time.Time]bool{}}

		m := &metadata.Mirror{Name: "m", Options: metadata.MirrorOptions{Topics: ".*"}}
		selector, _ := source.NewSelector(m.Options)
		s := syncer{
			Service: NewService(node, Options{Topics: cluster}), mirror: m,
			client: fixedLayout{layout: layout}, selector: selector,
		}
		if err := s.syncTopics(t.Context()); err != nil {
			t.Fatal(err)
		}

		if cluster.topics != maxReplicas || len(cluster.commits) > 3 || len(s.status.Problems) != topics-maxReplicas {
			t.Errorf("created %d topics in %d commits, want %d in 3; problems: %.500s",
				cluster.topics, len(cluster.commits), maxReplicas, fmt.Sprint(s.status.Problems))
		}
	})
}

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
