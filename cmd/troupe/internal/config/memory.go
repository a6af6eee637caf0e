package config

import (
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/actors/broker/startup"
)

// validateMemory validates the "memory" setting.
func validateMemory(v string) error {
	if v == "" {
		return nil
	}
	n, err := parseMemory(v)
	if err != nil {
		return err
	}
	return startup.CheckMemory(n)
}

// parseMemory parses a size in bytes with an optional binary unit suffix.
func parseMemory(v string) (int64, error) {
	number := v
	shift := 0
	for unit, s := range map[string]int{"KiB": 10, "MiB": 20, "GiB": 30, "TiB": 40} {
		if rest, ok := strings.CutSuffix(v, unit); ok {
			number = rest
			shift = s
		}
	}

	n, err := strconv.ParseInt(number, 10, 64)
	if err != nil || n < 0 || n > math.MaxInt64>>shift {
		return 0, errors.New("must be an integer number of bytes with an optional KiB, MiB, GiB or TiB suffix")
	}
	return n << shift, nil
}

// MemoryPerNode returns the memory budget in bytes for each node on this machine. If configured is
// empty, it returns startup.DefaultMemory.
func MemoryPerNode(configured string, nodes int) (int64, error) {
	if configured != "" {
		n, err := parseMemory(configured)
		if err == nil {
			err = validateMemory(configured)
		}
		return n, err
	}
	return startup.DefaultMemory(nodes), nil
}
