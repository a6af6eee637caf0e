package node

import (
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestTopicSettingPrecedence(t *testing.T) {
	own := &metadata.Topic{Name: "own", Configs: map[string]string{"max.message.bytes": "100", "retention.ms": "5"}}
	plain := &metadata.Topic{Name: "plain"}
	for _, c := range []struct {
		name    string
		static  map[string]string                     // node configuration
		dynamic map[metadata.NodeID]map[string]string // cluster metadata
		topic   *metadata.Topic
		setting string
		want    string
	}{
		{"Kafka's default", nil, nil, plain, "max.message.bytes", "1048588"},
		{"the node's configuration", map[string]string{"message.max.bytes": "2000"}, nil, plain,
			"max.message.bytes", "2000"},
		{"the cluster's default", map[string]string{"message.max.bytes": "2000"},
			map[metadata.NodeID]map[string]string{metadata.DefaultNode: {"message.max.bytes": "3000"}}, plain,
			"max.message.bytes", "3000"},
		{"dynamic setting of this node", nil, map[metadata.NodeID]map[string]string{
			metadata.DefaultNode: {"message.max.bytes": "3000"},
			1:                    {"message.max.bytes": "4000"},
		}, plain, "max.message.bytes", "4000"},
		{"dynamic setting of another node", nil,
			map[metadata.NodeID]map[string]string{2: {"message.max.bytes": "4000"}}, plain,
			"max.message.bytes", "1048588"},
		{"topic override", map[string]string{"message.max.bytes": "2000"}, nil, own, "max.message.bytes", "100"},
		{"retention in hours", map[string]string{"log.retention.hours": "2"}, nil, plain, "retention.ms", "7200000"},
		{"retention in ms overrides hours", map[string]string{"log.retention.hours": "2", "log.retention.ms": "9"}, nil,
			plain, "retention.ms", "9"},
		{"retention in minutes overrides hours", map[string]string{
			"log.retention.hours": "2", "log.retention.minutes": "3",
		}, nil, plain, "retention.ms", "180000"},
		{"unlimited retention in minutes", map[string]string{"log.retention.minutes": "-1"}, nil, plain,
			"retention.ms", "-1"},
		{"rolling in hours", map[string]string{"log.roll.hours": "3"}, nil, plain, "segment.ms", "10800000"},
		{"topic retention override", map[string]string{"log.retention.hours": "2"}, nil, own, "retention.ms", "5"},
	} {
		static := configdef.StoredValues(configdef.Broker, c.static)
		n := &services{nodeCtx: nodectx.New(nodectx.Options{
			ID: 1, Runtime: actors.Goroutines{}, Config: metadata.LocalConfig{Node: 1, Static: static},
		})}
		n.nodeCtx.SetImage(&metadata.Image{NodeConfigs: c.dynamic})
		if got := n.TopicSetting(c.topic, c.setting).Text(); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestGroupConfigReadsPaddedRetention(t *testing.T) {
	static, err := configdef.ParseBroker(map[string]string{"offsets.retention.minutes": "2 "})
	if err != nil {
		t.Fatal(err)
	}
	n := &services{nodeCtx: nodectx.New(nodectx.Options{
		ID: 1, Runtime: actors.Goroutines{}, Config: metadata.LocalConfig{Node: 1, Static: static},
	})}
	if got := n.groupConfig().Offsets.RetentionMS(); got != 120_000 {
		t.Errorf("offset retention is %d ms, want 120000", got)
	}
}

// Embedded nodes bypass the command's validation. The empty Env panics if storage is opened.
func TestBuildRejectsInvalidSettings(t *testing.T) {
	for name, text := range map[string]string{
		"offsets.retention.minutes": "7d", "sasl.jaas.config": "${env:X}", "no.such.setting": "1",
	} {
		_, err := newNode(Env{}, Config{
			Logger: slog.New(slog.DiscardHandler), Fatal: func(error) {}, Listeners: []Listener{{Name: "PLAINTEXT"}},
			Settings: map[string]string{name: text},
		})
		if err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s=%s: got %v, want an error that names the setting", name, text, err)
		}
	}
}

// newConfiguredNode returns a node that has static settings and a log, but no components.
func newConfiguredNode(t *testing.T, settings map[string]string) (*services, *strings.Builder) {
	t.Helper()
	static, err := configdef.ParseBroker(settings)
	if err != nil {
		t.Fatal(err)
	}
	log := new(strings.Builder)
	return &services{config: Config{Settings: settings}, nodeCtx: nodectx.New(nodectx.Options{
		Config: metadata.LocalConfig{Node: 1, Static: static},
		ID:     1, Runtime: actors.Goroutines{}, Log: slog.New(slog.NewTextHandler(log, nil)),
	})}, log
}

func TestIgnoredSettingsAreReported(t *testing.T) {
	n, log := newConfiguredNode(t, map[string]string{"num.io.threads": "1", "num.partitions": "2"})
	n.nodeCtx.SetImage(&metadata.Image{
		NodeConfigs:  map[metadata.NodeID]map[string]string{1: {"background.threads": "1"}},
		Topics:       map[string]*metadata.Topic{"t": {Configs: map[string]string{"flush.ms": "1"}}},
		GroupConfigs: map[string]map[string]string{"g": {"share.assignor.offload.enable": "true"}},
	})
	n.warnIgnoredSettings()
	const want = "[background.threads flush.ms num.io.threads share.assignor.offload.enable]"
	if !strings.Contains(log.String(), want) {
		t.Errorf("got log %q, want %s", log, want)
	}
}

// The node has no components, so an attempt to transfer leadership panics.
func TestDrainSkippedWithoutControlledShutdown(t *testing.T) {
	n, _ := newConfiguredNode(t, map[string]string{"controlled.shutdown.enable": "false"})
	if err := (&Node{local: n}).Drain(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestSettingsReachComponents(t *testing.T) {
	for name, read := range map[string]func(*services) any{
		"group.consumer.max.size":        func(n *services) any { return n.groupConfig().Consumer.MaxSize },
		"group.max.session.timeout.ms":   func(n *services) any { return n.groupConfig().Classic.MaxSessionTimeoutMS },
		"group.max.size":                 func(n *services) any { return n.groupConfig().Classic.MaxSize },
		"group.min.session.timeout.ms":   func(n *services) any { return n.groupConfig().Classic.MinSessionTimeoutMS },
		"group.share.max.size":           func(n *services) any { return n.groupConfig().Share.MaxSize },
		"group.share.session.timeout.ms": func(n *services) any { return n.groupConfig().Share.SessionTimeoutMS("g") },
		"group.streams.max.size":         func(n *services) any { return n.groupConfig().Streams.MaxSize },
		"max.connections":                func(n *services) any { return n.connectionLimits(netip.Addr{}).Total },
		"max.connections.per.ip":         func(n *services) any { return n.connectionLimits(netip.Addr{}).PerAddress },
		"offset.metadata.max.bytes":      func(n *services) any { return n.groupConfig().Offsets.MaxMetadataBytes },
		"queued.max.request.bytes":       func(n *services) any { return n.requestBytes() },

		"max.connection.creation.rate":    func(n *services) any { return n.listenerLimits("A").NodeRate },
		"listener.name.a.max.connections": func(n *services) any { return n.listenerLimits("A").Connections },

		"listener.name.a.max.connection.creation.rate": func(n *services) any { return n.listenerLimits("A").Rate },
	} {
		n, _ := newConfiguredNode(t, map[string]string{name: "77"})
		if got := fmt.Sprint(read(n)); got != "77" {
			t.Errorf("%s: got %s, want 77", name, got)
		}
	}
}

func TestGroupTimingSettingsReachCoordinator(t *testing.T) {
	for name, read := range map[string]func(group.Config) int64{
		"consumer.assignment.interval.ms":    func(c group.Config) int64 { return c.Consumer.AssignmentInterval("g") },
		"consumer.session.timeout.ms":        func(c group.Config) int64 { return c.Consumer.SessionTimeoutMS("g") },
		"share.assignment.interval.ms":       func(c group.Config) int64 { return c.Share.AssignmentInterval("g") },
		"share.session.timeout.ms":           func(c group.Config) int64 { return c.Share.SessionTimeoutMS("g") },
		"streams.assignment.interval.ms":     func(c group.Config) int64 { return c.Streams.AssignmentInterval("g") },
		"streams.initial.rebalance.delay.ms": func(c group.Config) int64 { return c.Streams.InitialDelay("g") },
	} {
		n, _ := newConfiguredNode(t, map[string]string{"group." + name: "77"})
		byDefault := read(n.groupConfig())
		n.nodeCtx.SetImage(&metadata.Image{GroupConfigs: map[string]map[string]string{"g": {name: "78"}}})
		if override := read(n.groupConfig()); byDefault != 77 || override != 78 {
			t.Errorf("%s: got default %d and override %d, want 77 and 78", name, byDefault, override)
		}
	}
}
