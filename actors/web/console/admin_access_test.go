package console

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
)

func TestRevocationPassesUncheckedNodesToAccessPage(t *testing.T) {
	plain := adminclient.PlainUsers{Unchecked: []int32{2, 3}}
	for _, page := range []string{accessURL, accessURL + "?find=dave"} {
		next, err := finishRevocation(page, plain, "dave", "deleted")
		if err != nil {
			t.Fatal(err)
		}
		if got := uncheckedNodes(httptest.NewRequest(http.MethodGet, next, nil)); !slices.Equal(got, plain.Unchecked) {
			t.Errorf("%s: got the nodes %v, want %v", next, got, plain.Unchecked)
		}
	}
}
