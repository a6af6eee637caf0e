// Package broker runs a Troupe broker inside a Go program. A broker consists of a node, its
// telemetry exporters and its HTTP endpoints. The troupe command uses the same API. For application
// tests, see package troupetest.
//
// Experimental: this package can change or be removed in any release.
//
//	b, err := broker.Start(ctx, broker.Config{DataDir: …, Listeners: …, HTTP: "127.0.0.1:0"})
//	select {
//	case <-b.Ready():
//	case <-b.Done():
//		return b.Err()
//	}
//	… b.Addresses().Kafka[0].Advertised …
//	err = b.Stop(ctx)
//
// A broker has the same defaults and startup checks as "troupe server". It rejects writes when free disk
// space is low, scrubs stored data and erases deleted records; see [Disk]. A broker with a new or
// secured data directory fails to start if an externally reachable listener has no authentication,
// unless Config.Insecure is set.
//
// A process can run several brokers. The package has no global state, and a stopped broker releases
// all of its resources. Mutual TLS between nodes, the audit log and OTLP export are available only
// in the troupe command.
//
// Troupe registers no handlers on [net/http.DefaultServeMux], but its dependencies import two packages
// that do. Package expvar adds /debug/vars, which reveals the command line and memory statistics to any
// client. Package golang.org/x/net/trace adds /debug/requests and /debug/events for local clients, unless
// you build with the grpcnotrace tag. Serve untrusted clients from your own [net/http.ServeMux].
//
// A broker never exits the process. After a fatal error, such as a failed write or a panic in any
// of its components, it shuts itself down: [Broker.Done] is closed and [Broker.Err] returns the
// cause. To exit the process immediately instead, set Config.OnFatal. A panic on a goroutine of a
// dependency, such as Badger or gRPC, cannot be recovered.
package broker
