package transport

import (
	"net"
	"strconv"
)

// Addresses implements Transport.
func (r *GRPCTransport) Addresses() (listen, advertised Address) { return r.listen, r.advertised }

// resolveBoundAddresses records the actual listen and advertised addresses after binding.
func (r *GRPCTransport) resolveBoundAddresses() {
	at := func(l trafficClass, listen, advertised string) (string, string) {
		if _, port, err := net.SplitHostPort(listen); err == nil && port == "0" {
			listen = r.systems[l].Protoactor().Address() // see newRemoteConfig
		}
		return listen, Advertise(advertised, listen)
	}

	o := &r.options
	r.listen.Control, r.advertised.Control = at(control, o.Listen.Control, o.Advertised.Control)
	r.listen.Bulk, r.advertised.Bulk = at(bulk, o.Listen.Bulk, o.Advertised.Bulk)
}

// Advertise fills in the missing parts of an advertised host:port from the bound address. An empty
// host becomes the bound host, or localhost for a wildcard address. An empty or zero port becomes
// the bound port.
func Advertise(advertised, bound string) string {
	host, port, _ := net.SplitHostPort(advertised)
	at, number, _ := net.SplitHostPort(bound)

	if host == "" {
		host = at
		if ip := net.ParseIP(at); at == "" || ip != nil && ip.IsUnspecified() {
			host = "localhost"
		}
	}

	if n, err := strconv.Atoi(port); err != nil || n == 0 {
		port = number
	}
	return net.JoinHostPort(host, port)
}
