package handler

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The software name is retained until the connection closes, and an unauthenticated client could
// send megabytes.
func TestClientSoftwareNameTruncated(t *testing.T) {
	r := kmsg.NewPtrApiVersionsRequest()
	r.Version, r.ClientSoftwareName, r.ClientSoftwareVersion = 4, strings.Repeat("x", 1<<20), strings.Repeat("1", 1<<20)
	p, connection := server.NewPending(), &server.Connection{}
	(&Table{}).apiVersions(&Call{
		Request: &server.Request{Body: r, Connection: connection},
		Cluster: &limitedCluster{newFakeCluster(t, 3), 1000},
		pending: p,
	})
	polltest.Receive(t, "waiting for the response", p.Ready())
	if n := len(connection.SoftwareName) + len(connection.SoftwareVersion); n > 510 || n == 0 {
		t.Errorf("retained %d bytes, want 1 to 510", n)
	}
}
