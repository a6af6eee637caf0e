package registryapi

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/actors/schemaregistry"
	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/protocol/registry"
)

func TestReadBodyLimitsAndChargesDecodedValues(t *testing.T) {
	references := func(n int) string { return `"references":[` + strings.Repeat("null,", n-1) + "null]}" }
	for name, tc := range map[string]struct {
		body      string
		minCharge int64
		want      error
	}{
		"at the limit":          {"{" + references(maxBodyValues-1), maxBodyValues * valueBytes, nil},
		"above the limit":       {"{" + references(maxBodyValues), 0, errTooManyValues},
		"after a backslash":     {`{"schema":"\\",` + references(maxBodyValues), 0, errTooManyValues},
		"punctuation in a text": {`{"schema":"\"` + strings.Repeat("[{,", maxBodyValues) + `"}`, 6 * maxBodyValues, nil},
	} {
		budget := reqmem.NewBudget(1<<20, nil)
		ctx, closeAccount := budget.Open(t.Context(), fairshare.Tenant{})
		r := &request{
			handler: &handler{admission: httplimit.NewSlots()}, ctx: ctx, response: httptest.NewRecorder(),
			http: httptest.NewRequest(http.MethodPost, "/", strings.NewReader(tc.body)),
		}
		err := r.readBody(new(registry.Schema))
		if !errors.Is(err, tc.want) || budget.Used() < tc.minCharge {
			t.Errorf("%s: got error %v and a charge of %d bytes, want %v and at least %d",
				name, err, budget.Used(), tc.want, tc.minCharge)
		}
		closeAccount()
	}
}

func TestReadBodyDoesNotConsumeRequestTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		body, client := io.Pipe()
		time.AfterFunc(2*schemaregistry.RequestTimeout, func() {
			_, _ = io.WriteString(client, "{}")
			_ = client.Close()
		})

		r := &request{
			handler: &handler{admission: httplimit.NewSlots()}, response: httptest.NewRecorder(),
			http: httptest.NewRequest(http.MethodPost, "/", body),
		}
		r.ctx, r.cancel = context.WithTimeout(t.Context(), schemaregistry.RequestTimeout)

		if err := r.readBody(new(registry.Schema)); err != nil {
			t.Fatal(err)
		}

		received := time.Now()
		<-r.ctx.Done()
		if got, want := time.Since(received), schemaregistry.RequestTimeout; got != want {
			t.Errorf("the request timed out %v after its body arrived, want %v", got, want)
		}
	})
}
