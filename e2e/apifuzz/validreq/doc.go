// Package validreq is the honest half of a hostile client: it makes requests that a node carries out,
// of every API in every version, and keeps alive what they need.
//
// A request is plausible first, by the names of its fields (plausible.go); the tables waysOf say
// what is to be changed of that, and what has to be there, in each of the ways that an API is
// asked.
package validreq
