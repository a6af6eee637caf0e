// Package component groups the services that the components of a node share (ADR 16).
//
//   - nodectx: the node's identity, metadata image, settings, transport and background tasks.
//   - rpc: typed requests between nodes.
//   - metaclient: metadata commands and the read barrier.
//   - adminlog: the records of administrative changes in the node log and the audit log.
//   - clustertime: the time on which a majority of the nodes agrees.
//   - clusterinfo: the types with which components describe the cluster to the request handlers.
package component
