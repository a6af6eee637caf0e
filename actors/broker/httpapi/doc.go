// Package httpapi is what a node says over HTTP, to people, load balancers, Prometheus, tests and the
// command line: /metrics, /healthz, /readyz, /statusz, /admin, /log/level and /debug.
//
// Handler makes the endpoints of one Node and keeps nothing of them in the process: several nodes
// in one process each have their own. A Server listens for them. What an endpoint takes from whom
// is decided in one place:
//
//   - what looks at the cluster, or changes it, goes by gate.Gate: ACLs, tokens, and no other site;
//     metrics too, for they name topics, groups and users, unless Options.OpenMetrics;
//   - what costs something, or shows what the process holds, is for programs on this machine only
//     (gate.Local: by address, Host, Origin and Sec-Fetch-Site); so is /dev, what a test has the
//     node suffer, which is there in nodes of `troupe dev` only;
//   - health is answered to everybody who reaches the address.
//
// Start reading in web.go; admin.go has what `troupe cluster` and `troupe topic` ask for.
package httpapi
