package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/broker/startup"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/dev"
	"github.com/troupe-mq/troupe/raft/metadata"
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

func TestStartupFileDoubtsUnconfirmedCluster(t *testing.T) {
	image := metadata.NewMachine().Image()
	image.Nodes[1] = &metadata.Node{ID: 1}
	image.RetiredIncarnations = map[metadata.NodeID][]uint64{2: {20}}

	for name, c := range map[string]struct {
		peers                   []metadata.NodeID
		formedCluster, isNewDir bool
		wantDoubt               bool
	}{
		"initial member":          {formedCluster: true, isNewDir: true},
		"new node":                {isNewDir: true, wantDoubt: true},
		"confirmed node":          {},
		"a peer was removed":      {peers: []metadata.NodeID{1, 2}, formedCluster: true},
		"disk of another cluster": {peers: []metadata.NodeID{1, 3}, formedCluster: true, wantDoubt: true},
	} {
		file := startupFile{dataDir: t.TempDir(), peers: c.peers}
		if c.isNewDir {
			if err := startup.UnconfirmedFile.Set(file.dataDir); err != nil {
				t.Fatal(err)
			}
		}

		reason := file.reasonToDoubt(image, c.formedCluster)

		if got := reason != ""; got != c.wantDoubt {
			t.Errorf("%s: got doubt=%t (%q), want %t", name, got, reason, c.wantDoubt)
		}
	}
}
