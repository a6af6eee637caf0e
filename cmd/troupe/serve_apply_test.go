package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/dev"
)

func TestRegistryWaitsForStartupFile(t *testing.T) {
	t.Setenv(dev.PendingFileEnv, "digest")
	options := hooks.Options{Registry: &hooks.Registry{
		NewHandler: func(host.Service, *httpauth.Gate) http.Handler { return http.NotFoundHandler() },
	}}
	var file startupFile
	if err := file.install(&options); err != nil {
		t.Fatal(err)
	}
	handler := options.Registry.NewHandler(nil, nil)
	for applied, want := range map[bool]int{false: http.StatusServiceUnavailable, true: http.StatusNotFound} {
		file.applied.Store(applied)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/subjects", nil))
		if w.Code != want {
			t.Errorf("applied=%t: got status %d, want %d", applied, w.Code, want)
		}
	}
}

func TestLostQuorumIsNoRejectionOfStartupFile(t *testing.T) {
	for err, want := range map[error]bool{
		cli.ItemError("orders", kerr.InvalidReplicationFactor): true,
		cli.ItemError("REQUEST_TIMED_OUT", kerr.InvalidConfig): true,
		cli.ItemError("orders", kerr.RequestTimedOut):          false,
		fmt.Errorf("%w: no leader", errNoMetadataQuorum):       false,
	} {
		if got := isRejection(err); got != want {
			t.Errorf("isRejection(%q) = %t, want %t", err, got, want)
		}
	}
}
