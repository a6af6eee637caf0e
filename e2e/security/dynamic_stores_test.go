package security

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const sslPrefix = "listener.name.ssl.ssl."

// alterStore sets or, if value is empty, deletes a setting of the SSL listener.
func alterStore(t *testing.T, c *troupetest.Cluster, name, value string, nodes ...int32) error {
	change := kadm.AlterConfig{Name: sslPrefix + name, Value: &value}
	if value == "" {
		change.Op = kadm.DeleteConfig
	}
	r, err := c.Admin().AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{change}, nodes...)
	if err == nil && r[0].Err != nil {
		err = errors.New(r[0].ErrMessage)
	}
	return err
}

// acceptsTLS reports whether the SSL listener completes a handshake, including client
// authentication.
func acceptsTLS(c *troupetest.Cluster, config *tls.Config) bool {
	config.MaxVersion = tls.VersionTLS12 // TLS 1.3 reports a rejection after the handshake.
	conn, err := tls.Dial("tcp", c.ListenerAddresses("SSL")[0], config)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

func TestDynamicKeystore(t *testing.T) {
	old, next := newTestCA(t), newTestCA(t)
	c := inprocess.Start(t, append(old.brokerOptions(), troupetest.Listener("SSL"))...)
	path, _ := next.issue(certs.Request{Name: "broker", Hosts: []string{"127.0.0.1", "localhost", "new"}})
	renamed, _ := next.issue(certs.Request{Name: "other"})
	noHosts, _ := newTestCA(t).issue(certs.Request{Name: "broker"})
	const generic = "contains the cause"
	for file, want := range map[string]string{
		path + ".missing": generic, "/dev/zero": generic, next.write("text", []byte("hunter2")): generic,
		renamed: "ssl.allow.dn.changes", noHosts: "ssl.allow.san.changes",
	} {
		if err := alterStore(t, c, "keystore.location", file, 1); !strings.HasSuffix(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", file, err, want)
		}
	}
	if alterStore(t, c, "keystore.location", path) == nil || !acceptsTLS(c, old.clientTLSConfig()) {
		t.Fatal("an invalid or cluster-wide update took effect")
	}
	err := errors.Join(alterStore(t, c, "key.password", "hunter2", 1), alterStore(t, c, "keystore.location", path, 1))
	if err != nil || !acceptsTLS(c, next.clientTLSConfig()) {
		t.Fatalf("new certificate is not served: %v", err)
	}
	described, err := c.Admin().DescribeBrokerConfigs(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	text := c.Log(1)
	for _, config := range described[0].Configs {
		text += config.Key + "=" + config.MaybeValue() + "\n"
	}
	if strings.Contains(text, "hunter2") || !strings.Contains(text, sslPrefix+"keystore.location="+path+"\n") {
		t.Errorf("want the new path and no secret in:\n%s", text)
	}
	c.Stop(1)
	if c.Restart(1); !acceptsTLS(c, next.clientTLSConfig()) {
		t.Error("new certificate is not served after a restart")
	}
}

func TestDynamicTruststoreFailsClosed(t *testing.T) {
	old, next := newTestCA(t), newTestCA(t)
	c := inprocess.Start(t, append(old.brokerOptions(), troupetest.Listener("SSL"),
		troupetest.Setting("ssl.client.auth", "required"))...)
	trusts := func(ca *testCA) bool {
		_, pair := ca.issue(certs.Request{Name: "alice"})
		return acceptsTLS(c, old.clientTLSConfig(pair))
	}
	if err := alterStore(t, c, "truststore.location", next.file, 1); err != nil || trusts(old) || !trusts(next) {
		t.Fatalf("truststore is not replaced: %v", err)
	}
	c.Stop(1)
	if err := os.Remove(next.file); err != nil {
		t.Fatal(err)
	}
	if c.Restart(1); trusts(old) {
		t.Error("the replaced CA is trusted after a restart without the new file")
	}
	if c.Broker(1).CheckReady() == nil {
		t.Error("the node is ready although its listener rejects all clients")
	}
	if err := alterStore(t, c, "truststore.location", "", 1); err != nil || !trusts(old) {
		t.Errorf("deleting the setting does not restore the static truststore: %v", err)
	}
}

func TestRemovingCAClosesItsConnections(t *testing.T) {
	old, next := newTestCA(t), newTestCA(t)
	c := inprocess.Start(t, append(old.brokerOptions(), troupetest.Listener("SSL"),
		troupetest.Setting("ssl.client.auth", "required"))...)
	if err := alterStore(t, c, "truststore.location", old.file+","+next.file, 1); err != nil {
		t.Fatal(err)
	}

	isServed := func(conn net.Conn) bool {
		request := new(kmsg.RequestFormatter).AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1)
		var size uint32
		_, writeErr := conn.Write(request)
		readErr := binary.Read(conn, binary.BigEndian, &size)
		_, err := io.CopyN(io.Discard, conn, int64(size))
		return errors.Join(writeErr, readErr, err) == nil
	}
	connect := func(ca *testCA) net.Conn {
		_, pair := ca.issue(certs.Request{Name: "alice"})
		conn, err := tls.Dial("tcp", c.ListenerAddresses("SSL")[0], old.clientTLSConfig(pair))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		conn.SetDeadline(polltest.Deadline())
		if !isServed(conn) {
			t.Fatal("a client of a trusted CA is not served")
		}
		return conn
	}
	active, idle, trusted := connect(old), connect(old), connect(next)

	if err := alterStore(t, c, "truststore.location", next.file, 1); err != nil {
		t.Fatal(err)
	}

	if isServed(active) {
		t.Fatal("a client of the removed CA is still served")
	}
	if _, err := idle.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("an idle connection of the removed CA remains open")
	}
	if !isServed(trusted) {
		t.Error("a client of the remaining CA was disconnected")
	}
}

func TestRestartAfterDeletingReplacedKeystore(t *testing.T) {
	old, next := newTestCA(t), newTestCA(t)
	request := certs.Request{Name: "broker", Hosts: []string{"127.0.0.1"}}
	oldPath, _ := old.issue(request)
	nextPath, _ := next.issue(request)
	c := inprocess.Start(t, troupetest.Listener("SSL"), troupetest.Setting("ssl.keystore.location", oldPath))
	if err := errors.Join(alterStore(t, c, "keystore.location", nextPath, 1), os.Remove(oldPath)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		c.Stop(1)
		if c.Restart(1); !acceptsTLS(c, next.clientTLSConfig()) {
			t.Fatal("new certificate is not served after a restart")
		}
	}
	if alterStore(t, c, "keystore.location", "", 1) == nil {
		t.Error("the setting was deleted although the startup keystore is missing")
	}
}
