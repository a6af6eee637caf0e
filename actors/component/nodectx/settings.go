package nodectx

import (
	"time"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Settings returns the current value of a broker setting, given its Kafka name.
type Settings func(name string) configdef.Value

// Number returns an integer setting.
func (s Settings) Number(name string) int64 { return s(name).Int() }

// Millis returns a setting in milliseconds as a duration.
func (s Settings) Millis(name string) time.Duration { return s(name).Millis() }

// Setting returns the effective value of a broker setting. Dynamic values override static values.
func (n *Node) Setting(name string) configdef.Value {
	if v, ok := n.AdoptedAuthorizer()[name]; ok {
		return v
	}
	return n.Config.Setting(n.Image(), name)
}

// Settings returns an accessor for the effective broker settings.
func (n *Node) Settings() Settings { return n.Setting }

// TopicSetting returns the topic's override for a setting, or else the broker default.
func (n *Node) TopicSetting(t *metadata.Topic, name string) configdef.Value {
	return n.Config.TopicSetting(n.Image(), t, name)
}

// AdoptedAuthorizer returns the authorizer settings that the node enforces because it has none of
// its own, or nil. See metadata.Image.PeerAuthorizer.
//
// A node that starts without an authorizer may have lost the setting, so it follows the members
// that have one. That ends once it has seen no member with an authorizer. Otherwise, enabling the
// authorizer on the first node, or a mistake on one node, would deny clients on all nodes.
func (n *Node) AdoptedAuthorizer() configdef.Values {
	if n.sawNoAuthorizer.Load() {
		return nil
	}
	return n.Image().PeerAuthorizer()
}

// WatchAuthorizers ends the adoption of authorizers once no member has one. It does not block.
// The node must be registered and have current metadata, because an earlier image can predate the
// authorizer.
func (n *Node) WatchAuthorizers() {
	if n.Config.Static[configdef.AuthorizerClass].Text() != "" {
		return
	}

	check := func() bool {
		n.sawNoAuthorizer.Store(n.Image().IsAuthorizerDisabled())
		return n.sawNoAuthorizer.Load()
	}
	if !check() {
		n.StartTask(func() { _ = n.WaitUntil(n.Context, &n.ImageChanged, check) }) // fails only at shutdown
	}
}
