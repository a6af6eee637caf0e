package transport

import "google.golang.org/grpc/resolver"

// passthroughResolver passes host:port to the dialer unchanged, so that every attempt resolves the
// name. gRPC's DNS resolver refreshes at most every 30 seconds, which would delay reconnecting to a
// pod that restarts with a new IP address.
type passthroughResolver struct{}

var _ resolver.Builder = passthroughResolver{}

// Scheme implements resolver.Builder. It overrides "dns", the default scheme.
func (passthroughResolver) Scheme() string { return "dns" }

// Build implements resolver.Builder.
func (passthroughResolver) Build(
	t resolver.Target, c resolver.ClientConn, _ resolver.BuildOptions,
) (resolver.Resolver, error) {
	return passthroughResolver{}, c.UpdateState(resolver.State{Addresses: []resolver.Address{{Addr: t.Endpoint()}}})
}

// ResolveNow implements resolver.Resolver. It is a no-op.
func (passthroughResolver) ResolveNow(resolver.ResolveNowOptions) {}

// Close implements resolver.Resolver.
func (passthroughResolver) Close() {}
