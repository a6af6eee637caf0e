package transport

import "google.golang.org/grpc/resolver"

// byName hands host:port to the dialer as it is, so that every attempt looks the name up anew. It
// takes the place of gRPC's own DNS resolver, which asks at most once in 30 seconds: a node that
// comes back under its name with another address, as a pod does, would not be reached for that
// long.
type byName struct{}

var _ resolver.Builder = byName{}

// Scheme implements resolver.Builder: a target without a scheme is one of "dns".
func (byName) Scheme() string { return "dns" }

// Build implements resolver.Builder.
func (byName) Build(t resolver.Target, c resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	return byName{}, c.UpdateState(resolver.State{Addresses: []resolver.Address{{Addr: t.Endpoint()}}})
}

// ResolveNow implements resolver.Resolver: there is nothing to look up here.
func (byName) ResolveNow(resolver.ResolveNowOptions) {}

// Close implements resolver.Resolver.
func (byName) Close() {}
