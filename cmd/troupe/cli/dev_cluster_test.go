package cli

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
)

func TestFindDevNodesStaysWithinCluster(t *testing.T) {
	const down, second = "127.0.0.1:1", "127.0.0.1:11"
	server := httptest.NewServer(nil)
	defer server.Close()
	up := server.Listener.Addr().String()

	// As for a paused process, only the kernel accepts this listener's connections.
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	paused := listener.Addr().String()

	for _, test := range []struct {
		name, first string
		response    any
		want        []string
	}{
		{name: "first node down", first: down, response: DevNodes{First: down, Running: []string{second}},
			want: []string{second}},
		{name: "first node paused", first: paused, response: DevNodes{First: paused, Running: []string{paused, second}},
			want: []string{second}},
		{name: "first node up", first: up, response: DevNodes{First: up, Running: []string{second}}},
		{name: "other cluster", first: down, response: DevNodes{First: second, Running: []string{second}}},
		{name: "remote node", first: down, response: DevNodes{First: down, Running: []string{"192.0.2.1:9092"}}},
		{name: "other program", first: down, response: "hello"},
	} {
		api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(test.response)
		}))
		if got := findDevNodes(test.first, api.Listener.Addr().String()); !slices.Equal(got, test.want) {
			t.Errorf("%s: got %v, want %v", test.name, got, test.want)
		}
		api.Close()
	}
}
