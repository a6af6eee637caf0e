package messaging

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/e2e/troupetest/registrytest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// newRegistryClients returns one registry client per node.
func newRegistryClients(t testing.TB, c *troupetest.Cluster) (all []*sr.Client) {
	for _, url := range c.RegistryURLs() {
		client, err := sr.NewClient(sr.URLs(url), sr.HTTPClient(&http.Client{Timeout: polltest.HangTimeout}))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, client)
	}
	return all
}

// callRegistry sends a request, such as "GET /subjects", and returns the response's status and
// body.
func callRegistry(t testing.TB, url, request, body string) (int, string) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(t.Context(), method, url+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(got)
}

func avroRecord(name, fields string) sr.Schema {
	return sr.Schema{Schema: fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, fields)}
}

func schemaBody(s sr.Schema) string {
	b, _ := json.Marshal(s) // always encodable
	return string(b)
}

// Each request goes to the next node, which must reflect all earlier changes.
func TestRegistryAPIAcrossNodes(t *testing.T) {
	t.Parallel()
	c := inprocess.Start(t, troupetest.Nodes(3), registrytest.Enable())
	urls := c.RegistryURLs()
	metadata, err := c.Admin().BrokerMetadata(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	v1, v2 := schemaBody(avroRecord("R", "")), schemaBody(avroRecord("R", `{"name":"total","type":"int"}`))
	user := `{"schema":"[\"null\",\"R\"]","references":[{"name":"R","subject":"a/b","version":1}]}`
	for i, step := range []struct {
		request, body string
		status        int
		want          string
	}{
		{"GET /subjects", "", 200, "[]"},
		{"GET /config/", "", 200, `{"compatibilityLevel":"BACKWARD"}`},
		{"POST /subjects/a%2Fb/versions", v1, 200, `"version":1,"id":1,"guid"`},
		{"GET /schemas/ids/1/schema", "", 200, avroRecord("R", "").Schema},
		{"POST /subjects/a%2Fb/versions", v2, 409, "total"},
		{"POST /compatibility/subjects/a%2Fb/versions/latest?verbose=true", v2, 200, `"is_compatible":false`},
		{"GET /config/a%2Fb", "", 404, "40408"},
		{"PUT /config/a%2Fb", `{"compatibility":"FORWARD"}`, 200, `{"compatibility":"FORWARD"}`},
		{"POST /subjects/a%2Fb/versions", v2, 200, `"version":2,"id":2`},
		{"GET /subjects/a%2Fb/versions/-1", "", 200, `"version":2`},
		{"POST /subjects/a%2Fb", v1, 200, `"version":1`},
		{"POST /subjects/user/versions", user, 200, `"id":3`},
		{"GET /subjects/a%2Fb/versions/1/referencedby", "", 200, "[3]"},
		{"DELETE /subjects/a%2Fb", "", 422, "42206"},
		{"POST /contexts/.c/subjects/other/versions", v2, 200, `"subject":":.c:other","version":1,"id":1`},
		{"GET /schemas/ids/1?subject=other", "", 200, "total"},
		{"GET /contexts", "", 200, `[".",".c"]`},
		{"GET /subjects?offset=1&limit=1", "", 200, `["a/b"]`},
		{"PUT /config/nickname", `{"alias":"user"}`, 200, "user"},
		{"GET /subjects/nickname/versions/1", "", 200, `"id":3`},
		{"DELETE /subjects/user", "", 200, "[1]"},
		{"GET /subjects/user/versions", "", 404, "40401"},
		{"GET /subjects?deletedOnly=true", "", 200, `["user"]`},
		{"GET /schemas/ids/3", "", 200, "references"},
		{"GET /schemas/ids/1?fetchMaxId=true", "", 200, `"maxId":3`},
		{"POST /subjects/a%2Fb", `{"schema":""}`, 404, "40403"},
		{"PUT /config/other", `{"compatibility":"full"}`, 200, `{"compatibility":"FULL"}`},
		{"PUT /config/other", `{"normalize":true}`, 200, `{"normalize":true,"compatibility":"FULL"}`},
		{"GET /v1/metadata/id", "", 200, `"kafka-cluster":"` + metadata.Cluster + `"`},
		{"GET /v1/metadata/version", "", 200, `"version"`},
		{"GET /associations/resources/-/orders", "", 200, "[]"},
		{"GET /schemas/ids/9", "", 404, "40403"},
		{"GET /subjects/user/versions/0", "", 422, "42202"},
		{"POST /subjects/x/versions", `{"schema":"{"}`, 422, "42201"},
		{"POST /subjects/x%00/versions", v1, 422, "42208"},
		{"POST /subjects/x/versions", `{`, 400, `"error_code":400`},
		{"PUT /mode", `{"mode":"other"}`, 422, "42204"},
		{"PUT /subjects", "", 405, `"error_code":405`},
		{"GET /exporters", "", 501, "does not support"},
		{"GET /subjects", "", 200, `[":.c:other","a/b"]`},
	} {
		status, got := callRegistry(t, urls[i%3], step.request, step.body)
		if status != step.status || !strings.Contains(got, step.want) {
			t.Errorf("%s: got %d %s, want %d with %s", step.request, status, got, step.status, step.want)
		}
	}
}

func TestRegistrationsSurviveFailover(t *testing.T) {
	t.Parallel()
	c := inprocess.Start(t, troupetest.Nodes(3), registrytest.Enable())
	clients := newRegistryClients(t, c)
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	var mu sync.Mutex
	acknowledged := map[int]string{}
	stop := func() { cancel(); writers.Wait() }
	defer stop()
	for node, client := range clients {
		writers.Go(func() {
			for i, tick := 0, time.Tick(5*time.Millisecond); ctx.Err() == nil; i++ {
				name := fmt.Sprintf("R%d_%d", node, i)
				if id, err := client.RegisterSchema(ctx, name, avroRecord(name, ""), -1, -1); err == nil {
					mu.Lock()
					if acknowledged[id] != "" {
						t.Errorf("ID %d was assigned to %s and %s", id, acknowledged[id], name)
					}
					acknowledged[id] = name
					mu.Unlock()
				}
				<-tick
			}
		})
	}
	count := func() int { mu.Lock(); defer mu.Unlock(); return len(acknowledged) }
	awaitProgress := func() {
		want := count() + 10
		polltest.Until(t, "further registrations", func() bool { return count() >= want })
	}
	for range 2 {
		awaitProgress()
		leader := c.LeaderOf("_schemas", 0)
		c.Kill(leader)
		awaitProgress()
		c.Restart(leader)
	}
	stop()
	for id, name := range acknowledged {
		for _, client := range clients {
			if got, err := client.SchemaByID(t.Context(), id); got.Schema != avroRecord(name, "").Schema {
				t.Fatalf("schema %d is %q, want %s (error: %v)", id, got.Schema, name, err)
			}
		}
	}
}
