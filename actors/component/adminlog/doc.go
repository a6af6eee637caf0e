// Package adminlog records administrative changes in the node log (ADR 30) and the audit log.
//
// The node that handles a request attaches a Requester to the request's context. The metadata
// client logs each command of such a context, whichever component submits it. Changes outside the
// metadata, such as those of offsets and schemas, call Requester.LogChange.
package adminlog
