package configdef

import (
	"strings"
	"testing"
)

func TestConvertUnits(t *testing.T) {
	for setting, want := range map[string]string{
		"retention.ms=7d":                 "604800000",
		"retention.ms=2w":                 "1209600000",
		"retention.ms= 1h 30m ":           "5400000",
		"retention.ms=1.5s":               "1500",
		"retention.ms=250ms":              "250",
		"retention.bytes=10GiB":           "10737418240",
		"retention.bytes=0.5 KiB":         "512",
		"log.retention.hours=7d":          "168",
		"offsets.retention.minutes=1d":    "1440",
		"quota.window.size.seconds=2m":    "120",
		"rebuild.bytes.per.second=100MiB": "104857600",
		"producer_byte_rate=1MiB":         "1048576",
		"unknown.to.troupe.ms=1s":         "1000",

		// The broker validates these.
		"retention.ms=-1":          "-1",
		"retention.ms=86400000":    "86400000",
		"retention.ms=never":       "never",
		"retention.ms=":            "",
		"producer_byte_rate=1e6":   "1e6",
		"min.insync.replicas=1KiB": "1KiB",
	} {
		name, text, _ := strings.Cut(setting, "=")
		if got, err := ConvertUnits(name, text); got != want || err != nil {
			t.Errorf("%s: got %q, %v, want %q", setting, got, err, want)
		}
	}
}

func TestConvertUnitsRejectsAmbiguityAndOverflow(t *testing.T) {
	for setting, want := range map[string]string{
		"retention.ms=1M":              `"M" is unknown or ambiguous`,
		"retention.ms=1y":              `"y" is unknown or ambiguous`,
		"retention.ms=1GiB":            "use ms, s, m",
		"retention.bytes=10GB":         "use B, KiB",
		"retention.bytes=10m":          "use B, KiB",
		"retention.ms=1h30":            "expected a number of milliseconds",
		"retention.ms=1,5d":            "expected a number of milliseconds",
		"retention.ms=1d1d":            "each unit once",
		"retention.ms=-1ms":            "negative",
		"retention.ms=0.5ms":           "whole number of milliseconds",
		"log.retention.hours=90m":      "whole number of hours",
		"retention.bytes=8388608TiB":   "maximum of 9223372036854775807 bytes",
		"retention.ms=99999999999999d": "maximum of 9223372036854775807 milliseconds",
		"max.message.bytes=2GiB":       "maximum of 2147483647 bytes",
	} {
		name, text, _ := strings.Cut(setting, "=")
		got, err := ConvertUnits(name, text)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: got %q, %v, want an error with %q", setting, got, err, want)
		}
	}
}
