// Package quota holds clients to what they may use of a node: bytes, processor time, changes of the
// metadata, connections (KIP-13, KIP-124, KIP-599, KIP-612). What they may is in the image of the
// metadata, by entity and Kafka's names; a Keeper knows what they have used.
//
// A client that has used more than it may is served, told for how long to be silent, and then kept
// waiting for as long (KIP-219); one that is overdrawn reads nothing. Who does that is actors/kafka/handler
// and actors/kafka/server.
package quota

import (
	"math"
	"net/netip"

	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Kind is what a quota is about.
type Kind int

// The kinds of quotas.
const (
	Produced  Kind = iota // bytes of records written, in a second
	Fetched               // bytes of records read, in a second
	Worked                // percent of one core's time spent on requests
	Mutated               // partitions created or deleted, in a second
	Connected             // connections opened, in a second
	kinds
)

var names = [kinds]string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate"}

// String returns Kafka's name of the quota.
func (k Kind) String() string { return names[k] }

// Client is who uses a node: the name of its principal, and the client id of its request, empty if
// it gave none.
type Client struct {
	User, ClientID string
	From           netip.Addr // of one who has said no name; else the zero Addr
}

// crowd is whose use a client's counts as where there are too many entities: anybody can take
// other client ids, or addresses of its own network, so only its own others are to pay for that.
func (c Client) crowd() metadata.QuotaEntity {
	e := metadata.QuotaEntity{User: protocol.SanitizeLabel(c.User), ClientID: metadata.DefaultEntity}
	if c.From.IsValid() {
		e.IP = preauth.Network(c.From).String()
	}
	return e
}

// limit returns what a client may use, and the entity it shares that with; false if there is no
// limit. The most specific quota counts: a user's before a client id's, a name's before that of
// every other.
func (c Client) limit(q *metadata.Quotas, k Kind) (rate float64, shared metadata.QuotaEntity, ok bool) {
	for _, user := range [...]string{c.User, metadata.DefaultEntity, ""} {
		for _, id := range [...]string{c.ClientID, metadata.DefaultEntity, ""} {
			if user == "" && id == "" || id != "" && c.ClientID == "" {
				continue
			}
			if rate, ok = q.ByEntity[metadata.QuotaEntity{User: user, ClientID: id}].Limits[names[k]]; !ok {
				continue
			}
			if user != "" {
				shared.User = protocol.SanitizeLabel(c.User)
			}
			if id != "" {
				shared.ClientID = protocol.SanitizeLabel(c.ClientID)
			}
			return rate, shared, true
		}
	}
	return 0, shared, false
}

// limitOf is limit for connections from an address.
func limitOf(q *metadata.Quotas, from netip.Addr) (rate float64, shared metadata.QuotaEntity, ok bool) {
	shared.IP = from.Unmap().WithZone("").String()
	for _, ip := range [...]string{shared.IP, metadata.DefaultEntity} {
		if rate, ok = q.ByEntity[metadata.QuotaEntity{IP: ip}].Limits[names[Connected]]; ok {
			return rate, shared, true
		}
	}
	return 0, shared, false
}

// whole are the kinds whose limits are whole numbers, and the largest of them.
var whole = map[Kind]float64{Produced: math.MaxInt64, Fetched: math.MaxInt64, Connected: math.MaxInt32}
