// Package node assembles and runs a broker node. It bootstraps or joins the cluster and provides
// the API used by administration and monitoring.
//
// The builder (build.go) constructs the shared services (cluster.go) and then the components, in
// dependency order. It registers each component once with the lifecycle (lifecycle.go), which serves
// its RPCs, starts its tasks and closes it. docs/internals/README.md lists the components. This
// package also defines Env, Config, the memory budgets and the receiver for peer messages.
//
// A panic in any component is a fatal error; see Config.Fatal. All of the node's goroutines have
// exited when Stop returns, unless a panic has blocked them.
package node
