package records

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/schema"
)

func TestRegistryCallIsRepeatedAfterClosedConnection(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 1 {
			panic(http.ErrAbortHandler)
		}
		io.WriteString(w, `["orders-value"]`)
	}))
	defer server.Close()
	catalog := newSchemaCatalog(cli.NewTool("test", "", nil), server.URL)
	defer catalog.close()

	subjects, err := callRegistry(t.Context(), catalog, func(ctx context.Context, c *schema.Client) ([]string, error) {
		return c.Subjects(ctx)
	})

	if err != nil || len(subjects) != 1 {
		t.Errorf("got the subjects %q and the error %v, want one subject", subjects, err)
	}
}
