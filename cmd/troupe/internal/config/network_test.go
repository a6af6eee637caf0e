package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestDefaultPortsAvoidClientListeners(t *testing.T) {
	for set, want := range map[string]string{ // control, HTTP and bulk
		"listeners=A://h:9092,B://h:9094":                              "h:9093 h:9096 h:9095",
		"listeners=A://h:9092,B://other:9094":                          "h:9093 h:9094 h:9095",
		"listeners=A://h:9092,B://:9093,C://:9094,D://:9095,E://:9097": "h:9096 h:9099 h:9098",
		"listeners=A://h:9092,B://h:9093 http.listen=https://h:9096":   "h:9097 h:9096 h:9095",
		"listeners=A://h:9092,B://h:9094 peers=1@h:9096/9097":          "h:9096 h:9098 h:9097",
		"listeners=A://h:9092,B://h:9093 peers=1@h:9093":               "use the same port",
	} {
		c, err := Load(Sources{Set: strings.Fields(set)})
		got := fmt.Sprint(err)
		if err == nil {
			got = c.ControlListen + " " + c.HTTPListen + " " + c.BulkListen
		}
		if !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %q, want %q", set, got, want)
		}
	}
}
