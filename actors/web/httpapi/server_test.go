package httpapi

import (
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func newTestServer(t *testing.T) *Server {
	t.Helper()
	s, err := Listen("127.0.0.1:0", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Close cancels in-flight requests and releases the port.
func TestCloseCancelsRequests(t *testing.T) {
	s := newTestServer(t)
	begun, ended := make(chan struct{}), make(chan struct{})
	s.Serve(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(begun)
		<-r.Context().Done()
		close(ended)
	}), nil, newMemory())
	go http.Get("http://" + s.Address().String()) // the result is irrelevant
	<-begun
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	<-ended
	select {
	case <-s.Done():
	case <-time.After(polltest.HangTimeout):
		t.Fatal("server did not stop after Close")
	}
	if s.Err() != nil {
		t.Error(s.Err())
	}
	again, err := Listen(s.Address().String(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if err := again.Close(); err != nil { // Close without Serve
		t.Error(err)
	}
}

// A listener failure stops the server and is reported by Err.
func TestServerReportsListenerFailure(t *testing.T) {
	s := newTestServer(t)
	s.Serve(http.NotFoundHandler(), nil, newMemory())
	s.listener.Close()
	<-s.Done()
	if s.Err() == nil {
		t.Error("Err() = nil, want the listener error")
	}
	_ = s.Close()
}
