// Package apifuzz fuzzes a node's Kafka API by setting every field of every request version to
// extreme values, individually and in pairs. The node must stay alive, respond promptly to another
// client and respect its memory limit. Afterwards it must release all resources and reload all of
// its data on restart.
//
// Fields are discovered by reflection over the kmsg types (fields.go) and set to an extreme of
// their type (values.go) or a boundary of their valid range (boundaries.go). Each case starts from
// a valid request, because an already invalid request would exercise only validation. Package
// validreq builds these requests. It maintains the required topics, group members, sessions,
// producers and tokens, and recreates them when a case invalidates them. New APIs are covered
// automatically; TestValidRequestsSucceed fails if one needs a custom request variant.
//
// A final phase sends incomplete large requests and opens more connections than the node has file
// descriptors (exhaustion.go).
//
// Case.String describes a request in one line. To reproduce a failure, pass the same seed to Run,
// which generates the same sequence of cases.
package apifuzz
