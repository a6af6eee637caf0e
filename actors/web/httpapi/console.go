package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/web/httpauth"
)

// GuardConsole restricts the console to local requests and to users who log in over TLS. If public
// is true, it also allows remote requests addressed to the node's IP address or host names. The
// only allowed cross-site request is a top-level link navigation.
func GuardConsole(pages http.Handler, public bool, names []string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Each exception rewrites only the exempted fields in a copy of the request, so that
		// NonLocalReason still applies its other checks. The console receives the original request.
		checked := r
		isNavigation := r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Mode") == "navigate" &&
			r.Header.Get("Sec-Fetch-Dest") == "document"
		if isNavigation {
			checked = r.Clone(r.Context())
			checked.Header.Del("Sec-Fetch-Site")
		}

		if httpauth.IsForwarded(r) && !isAnonymousProxied(r) { // accept the proxy's host name; the console authenticates
			checked = withAliasAsLocalhost(checked, []string{hostOf(r)})
		}
		if public {
			checked = asLocalRequest(checked, names)
		}

		reason := httpauth.NonLocalReason(checked)
		if isAnonymousProxied(r) && (reason != "" || !public) {
			reason = "users of a proxy must log in"
		}
		// With TLS, the certificate authenticates the host name.
		acceptsLogin := reason != "" && r.TLS != nil &&
			httpauth.NonLocalReason(asLocalRequest(checked, []string{hostOf(r)})) == ""
		if acceptsLogin {
			// The credentials need only be present here. The console verifies them.
			reason = ""
			if r.Header.Get("Authorization") == "" {
				w.Header().Set("WWW-Authenticate", `Basic realm="troupe", charset="UTF-8"`)
				http.Error(w, "Authentication required. Log in with your Kafka user name and password.",
					http.StatusUnauthorized)
				return
			}
		}

		if reason != "" {
			http.Error(w, "Console request denied: "+reason+".\n\n"+remoteAccessHelp, http.StatusForbidden)
			return
		}

		pages.ServeHTTP(w, r)
	})
}

// loginPath triggers the browser's login prompt and exposes no data.
const loginPath = "/console/login"

// isAnonymousProxied reports whether r is a proxied request without credentials, other than for the
// login page.
func isAnonymousProxied(r *http.Request) bool {
	return httpauth.IsForwarded(r) && r.Header.Get("Authorization") == "" && r.URL.Path != loginPath
}

// remoteAccessHelp explains how to access the console from another machine.
const remoteAccessHelp = `To access the console remotely, use one of these options:
- Run ssh -L 9094:localhost:9094 HOST (with the port of http.listen), then open http://localhost:9094/.
- Set http.listen to an https:// address and log in.
- Use a reverse proxy on the node's machine and log in at ` + loginPath + ` (below its path prefix, if any).
- If Kafka clients do not authenticate and admin.token is not set, set console.enabled=true to allow anonymous access.
  If only some Kafka clients authenticate, also set http.allow.anonymous=true.
`

// asLocalRequest is like withAliasAsLocalhost but also sets a loopback source address.
func asLocalRequest(r *http.Request, names []string) *http.Request {
	clone := withAliasAsLocalhost(r, names)
	clone.RemoteAddr = "127.0.0.1:0"
	return clone
}

// withAliasAsLocalhost returns a copy of r. If its host is in names, the Host header and a matching
// Origin are rewritten to localhost.
func withAliasAsLocalhost(r *http.Request, names []string) *http.Request {
	clone := r.Clone(r.Context())
	host := hostOf(r)
	port := strings.TrimPrefix(r.Host[len(host):], ":")
	if slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, host) }) {
		clone.Host = "localhost"
		if port != "" {
			clone.Host += ":" + port
		}
		if origin := r.Header.Get("Origin"); origin != "" && httpauth.SameHost(origin, r.Host) {
			clone.Header.Set("Origin", "http://"+clone.Host)
		}
	}
	return clone
}

// hostOf returns the request's Host header without the port.
func hostOf(r *http.Request) string {
	// A colon before the closing bracket is part of an IPv6 address.
	if i := strings.LastIndexByte(r.Host, ':'); i > strings.LastIndexByte(r.Host, ']') {
		return r.Host[:i]
	}
	return r.Host
}
