// Package protocol implements Kafka's wire framing, headers and errors. Message bodies use kmsg.
// Package actors/kafka/handler defines the supported API versions.
//
// Request and response layout:
//
//	0       4     6         8             12                     12+2+n
//	+-------+-----+---------+-------------+----------------------+--------+------
//	| size  | key | version | correlation | client id            | tags   | body
//	| :4    | :2  | :2      | id:4        | length:2 bytes:n     | (v2)   |
//	+-------+-----+---------+-------------+----------------------+--------+------
//	  size excludes itself; header v0 ends after the correlation id, v1 after the client id
//
//	0       4             8
//	+-------+-------------+--------+------
//	| size  | correlation | tags   | body
//	| :4    | id:4        | (v1)   |
//	+-------+-------------+--------+------
//
// All integers are big endian. The client id is never compact, so that the header of any version
// can be read. Tags are present if the body's version is flexible (KIP-482), except in the response
// to ApiVersions, which a client must read before version negotiation.
package protocol
