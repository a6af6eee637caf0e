package registryapi

import (
	"net/http"
	"testing"

	"github.com/troupe-mq/troupe/protocol/registry"
)

func TestIdentifyClient(t *testing.T) {
	for _, c := range []struct {
		version, agent string
		want           registry.Client
	}{
		{"java/8.3.1", "Apache-HttpClient/5.5", registry.JavaClient},
		{"", "Java/17.0.15", registry.JavaClient},
		{"javascript/1.10.1", "", registry.JavaScriptClient},
		{"", "axios/1.7.3", registry.JavaScriptClient},
		{"python/2.16.1", "Java/17.0.15", ""}, // through a proxy
		{"", "curl/8.0.1", ""},
	} {
		got := identifyClient(http.Header{"Confluent-Client-Version": {c.version}, "User-Agent": {c.agent}})
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
