// Package monitoring groups the code that measures a cluster and reports its condition. Package
// nodehealth, in contrast, decides whether a node may lead partitions and serve clients.
//
//   - cgroup: the memory and CPU limits of the process.
//   - inflight, latency, logqueue, logthrottle and tracing: instruments that any component can use.
//   - rate: the rate of a counter that advances in steps.
//   - backlog: the rate and the expected time of catch-ups, rebuilds and moves.
//   - history, lagtrend and tracebuffer: recent samples, events and spans.
//   - traffic: the load of each client, the use of each topic, and the growth of disks.
//   - clusterhealth and diagnosis: the rules that turn node reports into problems and their causes.
//   - dashboards: the panels and queries of the dashboards.
//
// Package telemetry, in the broker layer, exports the measurements through OpenTelemetry.
package monitoring
