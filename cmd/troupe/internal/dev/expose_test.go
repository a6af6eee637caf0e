package dev

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
)

func TestExposeBindsOnlyClientPorts(t *testing.T) {
	for expose, host := range map[bool]string{false: "127.0.0.1", true: "0.0.0.0"} {
		o := Options{Nodes: 3, BasePort: 9092, Dir: t.TempDir(), Registry: true, Expose: expose}
		s := config.Sources{Catalog: config.Catalog{Known: func(string) bool { return true }}}
		for _, arg := range o.nodeConfigs()[1].ServerArgs()[2:] {
			s.Set = append(s.Set, strings.TrimPrefix(strings.TrimPrefix(arg, "--set="), "--"))
		}
		c, err := config.Load(s)
		if err != nil {
			t.Fatal(err)
		}
		for want, got := range map[string]string{
			host + ":9102": c.Listeners[0].Listen, "127.0.0.1": c.Listeners[0].AdvertisedHost,
			host + ":9104": c.HTTPListen, host + ":9106": c.RegistryServer.Listen,
			"127.0.0.1:9103": c.ControlListen, "127.0.0.1:9105": c.BulkListen,
		} {
			if got != want {
				t.Errorf("Expose = %t: got %s, want %s", expose, got, want)
			}
		}
	}
}
