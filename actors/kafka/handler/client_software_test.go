package handler

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
)

// A client's name for itself stays for as long as its connection: a stranger may send megabytes.
func TestSoftwareIsRememberedByAShortName(t *testing.T) {
	r := kmsg.NewPtrApiVersionsRequest()
	r.Version, r.ClientSoftwareName, r.ClientSoftwareVersion = 4, strings.Repeat("x", 1<<20), strings.Repeat("1", 1<<20)
	p, connection := server.NewPending(), &server.Connection{}
	(&Table{}).apiVersions(&Call{Request: &server.Request{Body: r, Connection: connection}, Cluster: &bounded{operate(t, 3), 1000}, pending: p})
	select {
	case <-p.Ready():
	case <-time.After(time.Minute):
		t.Fatal("it is not answered")
	}
	if n := len(connection.SoftwareName) + len(connection.SoftwareVersion); n > 510 || n == 0 {
		t.Errorf("%d bytes are kept", n)
	}
}
