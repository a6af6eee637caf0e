package source

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// cannedConn discards requests and reads responses from a buffer.
type cannedConn struct {
	net.Conn
	responses io.Reader
}

func (c cannedConn) Read(p []byte) (int, error)  { return c.responses.Read(p) }
func (c cannedConn) Write(p []byte) (int, error) { return len(p), nil }

func TestCheckedConnLimitsResponses(t *testing.T) {
	for _, c := range []struct {
		resp kmsg.Response
		want string // part of the error, or empty
	}{
		{&kmsg.ApiVersionsResponse{}, ""},
		{&kmsg.MetadataResponse{Topics: make([]kmsg.MetadataResponseTopic, 20_000)}, ""},
		{fetchResponse(7, make([]byte, 100_000)), ""},
		{fetchResponse(7, make([]byte, 300_000)), "no memory"},
		{&kmsg.ApiVersionsResponse{ApiKeys: make([]kmsg.ApiVersionsResponseApiKey, 20_000)}, "not a Kafka handshake"},
		{&kmsg.ListOffsetsResponse{Topics: make([]kmsg.ListOffsetsResponseTopic, 20_000)}, "exceeding the limit"},
		{&kmsg.MetadataResponse{Brokers: make([]kmsg.MetadataResponseBroker, 2000)}, "brokers exceed"},
		{&kmsg.ListGroupsResponse{Groups: make([]kmsg.ListGroupsResponseGroup, 300_000)}, "elements exceed"},
	} {
		frame := c.resp.AppendTo(make([]byte, 8))
		binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
		pipelined := bytes.Repeat(frame, 2)
		conn := &checkedConn{Conn: cannedConn{responses: bytes.NewReader(pipelined)}, admitFetch: func(n int) error {
			if n > 200_000 {
				return errors.New("no memory")
			}
			return nil
		}}
		for range 2 {
			_, _ = conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, c.resp.RequestKind(), 0))
		}
		got, err := io.ReadAll(conn)
		if c.want != "" {
			pipelined = nil
		}
		if !bytes.Equal(got, pipelined) || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%T: got %d bytes and %v, want %d bytes and %q", c.resp, len(got), err, len(pipelined), c.want)
		}
	}
}
