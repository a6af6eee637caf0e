package httpauth

import (
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
)

// RequireLocal allows only direct requests from the local machine. Because any website can send
// requests through a local browser, it also rejects cross-site requests and unknown Host headers
// (DNS rebinding).
func RequireLocal(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		reason := NonLocalReason(r)
		if reason == "" && IsForwarded(r) {
			reason = proxiedReason
		}
		if reason != "" {
			http.Error(w, reason, http.StatusForbidden)
			return
		}

		next(w, r)
	}
}

// NonLocalReason returns why r is not a trusted local request, or "" if it is. It does not check
// for proxies.
func NonLocalReason(r *http.Request) string {
	if !isLoopbackRequest(r) {
		return "access is allowed only from the server's own host"
	}
	if !isLocalHostName(r.Host) {
		return "invalid Host header: " + r.Host + " is not a name or address of the server"
	}
	return crossSiteReason(r)
}

// isLoopbackRequest reports whether r comes from a loopback address.
func isLoopbackRequest(r *http.Request) bool {
	return remoteAddr(r).IsLoopback()
}

// proxiedReason is the denial message for a request forwarded by a local proxy.
const proxiedReason = "access is allowed only from the server's own host, not through a proxy"

// IsForwarded reports whether r has a header that proxies add.
func IsForwarded(r *http.Request) bool {
	return slices.ContainsFunc([]string{"Forwarded", "X-Forwarded-For", "X-Real-Ip", "Via"}, func(name string) bool {
		return r.Header.Get(name) != ""
	})
}

// remoteAddr returns the request's source address, or the zero Addr if it is unknown.
func remoteAddr(r *http.Request) netip.Addr {
	addr, _ := netip.ParseAddrPort(r.RemoteAddr)
	return addr.Addr().Unmap()
}

// crossSiteReason returns a denial message if browser headers show that another site caused r, and
// "" otherwise.
func crossSiteReason(r *http.Request) string {
	// Browsers send "none" for a request that the user initiated, such as a typed address.
	if site := r.Header.Get("Sec-Fetch-Site"); site != "" && site != "same-origin" && site != "none" {
		return "requests from another site are not allowed"
	}
	if origin := r.Header.Get("Origin"); origin != "" && !SameHost(origin, r.Host) {
		return "requests from another site are not allowed"
	}
	return ""
}

// SameHost reports whether an Origin header matches the requested host and port.
func SameHost(origin, host string) bool {
	_, addr, ok := strings.Cut(origin, "://")
	return ok && strings.EqualFold(addr, host)
}

// isLocalHostName reports whether a Host header is localhost, the machine's hostname, an alias or
// any IP address. IP addresses are not subject to DNS rebinding.
func isLocalHostName(host string, aliases ...string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.Trim(host, "[]")

	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}

	machine, _ := os.Hostname()
	names := append([]string{"localhost", machine}, aliases...)
	return host != "" && slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, host) })
}
