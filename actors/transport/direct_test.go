package transport

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestCallDirectDoesNotUseAdvertisedAddress(t *testing.T) {
	ca := newAuthority(t)
	for name, c := range map[string]struct{ caller, server Security }{
		"plaintext": {},
		"mutual TLS": {
			caller: Security{Identity: newTestIdentity(t, ca, ca, "here", 1)},
			server: Security{Identity: newTestIdentity(t, ca, ca, "here", 2)},
		},
	} {
		t.Run(name, func(t *testing.T) {
			caller, server := startSecure(t, 1, c.caller), startSecure(t, 2, c.server)
			caller.advertised.Control = freePort(t)

			got, err := caller.CallDirect(polltest.Context(t), server.address.Control, "echo", []byte("hello"))

			if err != nil {
				t.Fatalf("got error %v, want none", err)
			}
			if string(got) != "hello" {
				t.Errorf("got response %q, want %q", got, "hello")
			}
		})
	}
}

func TestCallDirectSenderCannotBeForged(t *testing.T) {
	ca := newAuthority(t)
	caller := startSecure(t, 1, Security{Identity: newTestIdentity(t, ca, ca, "here", 1)})
	server := startSecure(t, 2, Security{Identity: newTestIdentity(t, ca, ca, "here", 2)})
	header := frame{kind: frameRequest, class: control, from: 3, to: anyNode}
	request := rpcRequest{id: 1, kind: "echo"}

	_, err := caller.exchangeFrames(polltest.Context(t), server.address.Control, request.appendTo(header.newBuffer(0)))

	if got := status.Code(err); got != codes.PermissionDenied {
		t.Errorf("got code %v (%v), want %v", got, err, codes.PermissionDenied)
	}
}
