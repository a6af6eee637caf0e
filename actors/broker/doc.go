// Package broker runs a Troupe broker inside a Go program. A broker consists of a node, its
// telemetry exporters and its HTTP endpoints. The troupe command uses the same API. For application
// tests, see package troupetest.
//
//	b, err := broker.Start(ctx, broker.Config{Node: …, HTTP: "127.0.0.1:0"})
//	<-b.Ready()
//	… b.Addresses().Kafka[0].Advertised …
//	err = b.Stop(ctx)
//
// A process can run several brokers. The package has no global state, and a stopped broker releases
// all of its resources. Config.Environment selects the storage and peer transport; see [InMemory]
// and [WithNetwork].
//
// A broker never exits the process. After a fatal error, such as a failed write or an actor panic,
// it shuts itself down: [Broker.Done] is closed and [Broker.Err] returns the cause. To exit the
// process immediately instead, set Config.OnFatal.
package broker
