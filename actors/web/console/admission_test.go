package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

func TestLargeFormIsChargedAfterAuthentication(t *testing.T) {
	c := New(Options{Node: fakeNode{}, Gate: httpauth.New(httpauth.Options{Token: "secret"})})
	for _, tc := range []struct {
		token        string
		size, status int
	}{
		{"secret", maxFormBytes, http.StatusForbidden}, // has no CSRF token
		{"secret", maxFormBytes + 1, http.StatusRequestEntityTooLarge},
		{"wrong", maxFormBytes, http.StatusUnauthorized},
	} {
		var charged bool
		ctx, closeAccount := reqmem.NewBudget(1<<30, func(t fairshare.Tenant, _, used int64) {
			charged = charged || t.Admin && used >= maxFormBytes
		}).Open(t.Context(), fairshare.Tenant{})
		body, w := strings.NewReader(strings.Repeat("x", tc.size)), httptest.NewRecorder()
		r := httptest.NewRequestWithContext(ctx, http.MethodPost, "https://localhost/console/new-topic", body)
		r.Header.Set("Authorization", "Bearer "+tc.token)
		c.ServeHTTP(w, r)
		closeAccount()
		wasRead, isValid := body.Len() < tc.size, tc.token == "secret"
		if w.Code != tc.status || wasRead != isValid || charged != isValid {
			t.Errorf("%+v: got status %d; read: %t, charged: %t", tc, w.Code, wasRead, charged)
		}
	}
}
