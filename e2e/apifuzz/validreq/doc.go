// Package validreq builds valid requests for every Kafka API version and maintains the broker state
// that they require. The API fuzzer mutates these requests.
//
// A request is first populated with defaults based on its field names (defaults.go). A Variant then
// creates any required state and adjusts the fields for one use of the API.
package validreq
