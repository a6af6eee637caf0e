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
func (n *Node) Setting(name string) configdef.Value { return n.Config.Setting(n.Image(), name) }

// Settings returns an accessor for the effective broker settings.
func (n *Node) Settings() Settings { return n.Setting }

// TopicSetting returns the topic's override for a setting, or else the broker default.
func (n *Node) TopicSetting(t *metadata.Topic, name string) configdef.Value {
	return n.Config.TopicSetting(n.Image(), t, name)
}
