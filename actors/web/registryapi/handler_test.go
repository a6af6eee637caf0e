package registryapi

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/schemaregistry"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/protocol/registry"
	"github.com/troupe-mq/troupe/storage/memory"
	_ "github.com/troupe-mq/troupe/storage/storagetest/racetest" // protoactor races on the gRPC logger
)

// FuzzAPI checks that every failure is a client error in Confluent's format that changes nothing.
// The inputs share one registry, so later inputs find subjects in various states.
func FuzzAPI(f *testing.F) {
	const address = "127.0.0.1:0"
	hook := &hooks.Registry{
		Listen: address, NewService: schemaregistry.New, NewHandler: NewHandler, NewConsole: NewConsole,
	}
	b, err := broker.Start(f.Context(), broker.Config{
		NodeID: 1, DataDir: f.TempDir(), Listeners: []broker.Listener{{Name: "PLAINTEXT", Listen: address}},
		Control: broker.Endpoint{Listen: address}, Bulk: broker.Endpoint{Listen: address},
		Internal: &hooks.Options{Env: hooks.InMemory(memory.New()), Registry: hook},
	})
	if err != nil {
		f.Fatal(err)
	}
	defer b.Kill(context.Background())
	<-b.Ready()
	service := hooks.Node(b).Registry().(*schemaregistry.Service)
	h := hook.NewHandler(service, httpauth.New(httpauth.Options{Logger: slog.New(slog.DiscardHandler)}))
	for _, body := range []string{
		`{"schema":"\"int\"","mode":"READWRITE","compatibility":"NONE","metadata":{"properties":{"k":"v"}}}`,
		`{"schemaType":"JSON","schema":"{}","references":[{"name":"r","subject":"1","version":-1}],"alias":"1"}`,
		`{"schemaType":"PROTOBUF","schema":"message M {}","id":7,"version":3,"mode":"IMPORT","ruleSet":{}}`,
	} {
		for i := range routes {
			f.Add(uint8(i), "1", "latest", "deleted=true&format=resolved&key=k&value=v&limit=9", body)
			f.Add(uint8(i), ":.c:s", "1", "permanent=true&normalize=true&force=true&subject=s", body)
		}
	}
	f.Fuzz(func(t *testing.T, index uint8, first, second, query, body string) {
		route := routes[int(index)%len(routes)]
		path := strings.Replace(strings.Replace(route.path, "*", url.PathEscape(first), 1), "*", url.PathEscape(second), 1)
		r, w := httptest.NewRequest(route.method, "http://localhost/"+path, strings.NewReader(body)), httptest.NewRecorder()
		r.URL.RawQuery = query
		before, _ := service.Current(t.Context())
		if h.ServeHTTP(w, r); w.Code < 300 {
			return
		}
		var e registry.Error
		if json.Unmarshal(w.Body.Bytes(), &e) != nil || e.Code.Status() != w.Code || w.Code >= 500 && w.Code != 501 {
			t.Errorf("%s %s: got %d %s", route.method, path, w.Code, w.Body)
		}
		if after, _ := service.Current(t.Context()); after.Usage().Total() != before.Usage().Total() {
			t.Errorf("%s %s changed the state despite %s", route.method, path, w.Body)
		}
	})
}
