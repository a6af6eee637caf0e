package nodectx

import (
	"time"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

// Settings returns the current value of a broker setting, given its Kafka name.
type Settings func(name string) configdef.Value

// Number returns an integer setting.
func (s Settings) Number(name string) int64 { return s(name).Int() }

// Millis returns a setting in milliseconds as a duration.
func (s Settings) Millis(name string) time.Duration { return s(name).Millis() }
