package nodectx

import (
	"time"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

// Settings returns a broker setting by Kafka's name, as it is at the moment.
type Settings func(name string) configdef.Value

// Number returns an integer setting.
func (s Settings) Number(name string) int64 { return s(name).Int() }

// Millis returns a setting in milliseconds as a duration.
func (s Settings) Millis(name string) time.Duration { return s(name).Millis() }
