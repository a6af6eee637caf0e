package transport

import (
	"net"
	"strconv"
)

// Addresses implements Transport.
func (r *GRPCTransport) Addresses() (listen, advertised Address) { return r.listen, r.advertised }

// resolveBoundAddresses records the actual listen and advertised addresses after binding.
func (r *GRPCTransport) resolveBoundAddresses() {
	resolve := func(class trafficClass, listen, advertised string) (string, string) {
		if _, port, err := net.SplitHostPort(listen); err == nil && port == "0" {
			listen = r.systems[class].Protoactor().Address() // see newRemoteConfig
		}
		return listen, Advertise(advertised, listen)
	}

	o := &r.options
	r.listen.Control, r.advertised.Control = resolve(control, o.Listen.Control, o.Advertised.Control)
	r.listen.Bulk, r.advertised.Bulk = resolve(bulk, o.Listen.Bulk, o.Advertised.Bulk)
}

// Advertise fills in the missing parts of an advertised host:port from the bound address. An empty
// host becomes the bound host, or localhost for a wildcard address. An empty or zero port becomes
// the bound port.
func Advertise(advertised, bound string) string {
	host, port, _ := net.SplitHostPort(advertised)
	boundHost, boundPort, _ := net.SplitHostPort(bound)

	if host == "" {
		host = boundHost
		ip := net.ParseIP(boundHost)
		isWildcard := boundHost == "" || (ip != nil && ip.IsUnspecified())
		if isWildcard {
			host = "localhost"
		}
	}

	if n, err := strconv.Atoi(port); err != nil || n == 0 {
		port = boundPort
	}
	return net.JoinHostPort(host, port)
}
