package httpauth

import (
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
)

// Local lets only programs on this machine through. A browser on this machine is one, and sends
// what any site tells it to: requests that another site caused are refused, and so are those to a
// name that is not this machine's, by which a site that points its own name at 127.0.0.1 would pass
// for the same origin (DNS rebinding).
func Local(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		why := Foreign(r)
		if why == "" && Forwarded(r) {
			why = ByProxy
		}
		if why != "" {
			http.Error(w, why, http.StatusForbidden)
			return
		}
		next(w, r)
	}
}

// Foreign says why a request is not one of a program on this machine; "" if it is one.
func Foreign(r *http.Request) string {
	if !here(r) {
		return "only from this machine"
	}
	if !ownName(r.Host) {
		return "only under a name or address of this machine: " + r.Host + " is none"
	}
	return otherSite(r)
}

// here reports whether a request comes from this machine.
func here(r *http.Request) bool {
	return remoteOf(r).IsLoopback()
}

// ByProxy is why a request is refused that a proxy on this machine passes on.
const ByProxy = "only from this machine, and not for others by a proxy on it"

// Forwarded reports whether a proxy says that it passes a request on, from wherever that came.
func Forwarded(r *http.Request) bool {
	return slices.ContainsFunc([]string{"Forwarded", "X-Forwarded-For", "X-Real-Ip", "Via"}, func(name string) bool { return r.Header.Get(name) != "" })
}

// remoteOf is the address that a request comes from; the zero Addr if that is not known.
func remoteOf(r *http.Request) netip.Addr {
	at, _ := netip.ParseAddrPort(r.RemoteAddr)
	return at.Addr().Unmap()
}

// otherSite says why a request is not the doing of whoever looks at this node's own pages, or of a
// program that is no browser; "" if it is.
func otherSite(r *http.Request) string {
	if site := r.Header.Get("Sec-Fetch-Site"); site != "" && site != "same-origin" && site != "none" {
		return "not from another site"
	}
	if origin := r.Header.Get("Origin"); origin != "" && !SameHost(origin, r.Host) {
		return "not from another site"
	}
	return ""
}

// SameHost reports whether an Origin header names the host and port that was asked.
func SameHost(origin, host string) bool {
	_, at, ok := strings.Cut(origin, "://")
	return ok && strings.EqualFold(at, host)
}

// ownName reports whether a Host header names this machine: localhost, its host name or another of
// its names, or any address, for an address cannot be pointed elsewhere.
func ownName(host string, others ...string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.Trim(host, "[]")
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	machine, _ := os.Hostname()
	names := append([]string{"localhost", machine}, others...)
	return host != "" && slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, host) })
}
