package transport

import (
	"context"
	"fmt"

	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	grpcmetadata "google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// DirectCaller is implemented by transports that normally send responses to the caller's advertised
// address. A process receives none of those if that address leads to another process.
type DirectCaller interface {
	// CallDirect is like CallAddress, but the response returns on the connection of the request. It
	// opens a connection for each call.
	CallDirect(ctx context.Context, address, kind string, body []byte) ([]byte, error)
}

var _ DirectCaller = (*GRPCTransport)(nil)

// directCallHeader marks a gRPC stream that carries one request frame and its response.
const directCallHeader = "troupe-direct-call"

// CallDirect implements DirectCaller.
func (r *GRPCTransport) CallDirect(ctx context.Context, address, kind string, body []byte) ([]byte, error) {
	id, result, err := r.calls.registerCall(anyNode)
	if err != nil {
		return nil, err
	}
	defer r.calls.removeCall(id)

	response, err := r.exchangeFrames(ctx, address, r.encodeRequest(anyNode, id, kind, body))
	if err == nil {
		err = r.calls.handleResponse(response.from, response.body)
	}
	if err != nil {
		return nil, fmt.Errorf("transport: no response to RPC %q from %s: %w", kind, address, err)
	}
	return awaitResponse(ctx, response.from, kind, result)
}

// exchangeFrames sends a request frame on a new connection and returns the response frame.
func (r *GRPCTransport) exchangeFrames(ctx context.Context, address string, request []byte) (frame, error) {
	var creds credentials.TransportCredentials = r.creds[control]
	if r.creds[control] == nil {
		creds = insecure.NewCredentials()
	}

	conn, err := grpc.NewClient(address,
		grpc.WithTransportCredentials(creds), grpc.WithResolvers(passthroughResolver{}), grpc.WithNoProxy())
	if err != nil {
		return frame{}, err
	}
	defer conn.Close()

	stream, err := remote.NewRemotingClient(conn).Receive(
		grpcmetadata.AppendToOutgoingContext(ctx, directCallHeader, "1"))
	if err != nil {
		return frame{}, err
	}
	if err := stream.Send(newSingleFrameBatch().withFrame(request)); err != nil {
		return frame{}, err
	}
	return receiveSingleFrame(stream, frameResponse)
}

// isDirectCall reports whether an incoming stream was opened by CallDirect.
func isDirectCall(ctx context.Context) bool {
	return len(grpcmetadata.ValueFromIncomingContext(ctx, directCallHeader)) > 0
}

// serveDirectCall passes the request on s to the Receiver, and sends the response on s.
func (r *GRPCTransport) serveDirectCall(s grpc.ServerStream) error {
	f, err := receiveSingleFrame(s, frameRequest)
	if err != nil {
		return err
	}
	if identity, authenticated := memberOf(s.Context()); authenticated && !identity.Matches(identity.Cluster, f.from) {
		return status.Errorf(codes.PermissionDenied, "the certificate does not identify node %d", f.from)
	}
	q, err := parseRequest(f.body)
	if err != nil {
		return err
	}

	response := make(chan []byte, 1)
	r.receiver.HandleRPC(f.from, q.kind, q.body, func(body []byte, err error) {
		response <- appendResponse(r.newFrame(frameResponse, control, f.from).newBuffer(len(body)), q.id, body, err)
	})

	select {
	case b := <-response:
		return s.SendMsg(newSingleFrameBatch().withFrame(b))
	case <-s.Context().Done():
		return s.Context().Err()
	}
}

// receiveSingleFrame receives a batch that must consist of one frame of the given kind.
func receiveSingleFrame(s interface{ RecvMsg(any) error }, kind frameKind) (frame, error) {
	var m remote.RemoteMessage
	if err := s.RecvMsg(&m); err != nil {
		return frame{}, err
	}

	batch := m.GetMessageBatch()
	if len(batch.GetEnvelopes()) != 1 || !isFrame(batch, batch.Envelopes[0]) {
		return frame{}, errFrame
	}

	f, err := parseFrame(batch.Envelopes[0].MessageData)
	if err != nil || f.version < minFrameVersion || f.kind != kind {
		return frame{}, errFrame
	}
	return f, nil
}
