package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/broker/httpauth"
)

// Console guards pages for people that show what clients can read. They answer on this machine, and
// over TLS to who logs in; if open, to whoever reaches the address by a name that this node is
// known by. Another site may lead here by a link, and cause nothing else.
func Console(pages http.Handler, open bool, names []string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked := r
		if r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Mode") == "navigate" && r.Header.Get("Sec-Fetch-Dest") == "document" {
			asked = r.Clone(r.Context())
			asked.Header.Del("Sec-Fetch-Site")
		}
		if httpauth.IsForwarded(r) && !unnamed(r) { // by the proxy's name; the pages ask who it is
			asked = named(asked, []string{hostOf(r)})
		}
		if open {
			asked = asHere(asked, names)
		}
		why := httpauth.NonLocalReason(asked)
		if why == "" && !open && unnamed(r) {
			why = httpauth.ProxiedReason
		}
		// over TLS the certificate has proved the name
		if why != "" && r.TLS != nil && httpauth.NonLocalReason(asHere(asked, []string{hostOf(r)})) == "" {
			if why = ""; r.Header.Get("Authorization") == "" { // else the pages ask whether it is right
				w.Header().Set("WWW-Authenticate", `Basic realm="troupe", charset="UTF-8"`)
				http.Error(w, "Log in by a name and a password of the cluster.", http.StatusUnauthorized)
				return
			}
		}
		if why != "" {
			http.Error(w, "The console answers "+why+".\n\n"+howToReach, http.StatusForbidden)
			return
		}
		pages.ServeHTTP(w, r)
	})
}

// loginPath is the page that has a browser ask for a name and a password, and shows nothing else.
const loginPath = "/console/login"

// unnamed reports whether a proxy passes a request on of somebody who does not say who they are,
// nor is about to.
func unnamed(r *http.Request) bool {
	return httpauth.IsForwarded(r) && r.Header.Get("Authorization") == "" && r.URL.Path != loginPath
}

// howToReach says how people on other machines come to the console.
const howToReach = `From another machine: ssh -L 9094:localhost:9094 HOST, then open http://localhost:9094/ (with this node's metrics.listen).
With metrics.listen: https://... it answers everybody who logs in; by a proxy on the node's machine, at ` + loginPath + `. To open it to everybody who reaches this address, where clients need not log in either: console.enabled=true.
`

// asHere is a request as if it came from this machine, by one of the names that the node has.
func asHere(r *http.Request, names []string) *http.Request {
	here := named(r, names)
	here.RemoteAddr = "127.0.0.1:0"
	return here
}

// named is a request as if it asked for localhost, if it asks for one of some names.
func named(r *http.Request, names []string) *http.Request {
	here := r.Clone(r.Context())
	host, port := hostOf(r), strings.TrimPrefix(r.Host[len(hostOf(r)):], ":")
	if slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, host) }) {
		if here.Host = "localhost"; port != "" {
			here.Host += ":" + port
		}
		if origin := r.Header.Get("Origin"); origin != "" && httpauth.SameHost(origin, r.Host) {
			here.Header.Set("Origin", "http://"+here.Host)
		}
	}
	return here
}

// hostOf is the name that a request asks for, without the port.
func hostOf(r *http.Request) string {
	if i := strings.LastIndexByte(r.Host, ':'); i > strings.LastIndexByte(r.Host, ']') {
		return r.Host[:i]
	}
	return r.Host
}
