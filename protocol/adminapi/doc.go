// Package adminapi defines the JSON request and response bodies of the HTTP admin API. The schemas
// in docs/reference/openapi.yaml are generated from these types.
//
// The JSON names are a public interface: fields may be added, but not renamed or removed. The
// package imports no other Troupe package, so that a change to an internal type cannot alter the
// API. Package httpapi converts between the two.
package adminapi
