// Package quota implements per-node client quotas for bandwidth, request time, controller mutations
// and connection rate (KIP-13, KIP-124, KIP-599, KIP-612). The limits are stored in the metadata
// image, and a Manager tracks usage.
//
// A client over quota receives its response with a throttle time, and its connection is then muted
// for that time (KIP-219). A client that exceeds the maximum throttle time cannot fetch records.
// actors/kafka/handler and actors/kafka/server enforce these rules.
package quota

import (
	"math"
	"net/netip"
	"slices"

	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Kind identifies the resource that a quota limits.
type Kind int

// Quota kinds.
const (
	ProduceBytes        Kind = iota // record bytes written per second
	FetchBytes                      // record bytes read per second
	RequestTime                     // percent of one core's time spent on requests
	ControllerMutations             // partitions created or deleted per second
	Connections                     // connections opened per second
	numKinds
)

var kindNames = [numKinds]string{
	"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate",
	"connection_creation_rate",
}

// String returns Kafka's name of the quota.
func (k Kind) String() string { return kindNames[k] }

// IsKind reports whether name is Kafka's name of a quota.
func IsKind(name string) bool { return slices.Contains(kindNames[:], name) }

// Client identifies the subject of a quota by principal name and client ID, which may be empty.
type Client struct {
	User, ClientID string
	From           netip.Addr // set only for anonymous clients
}

// overflowEntity returns the entity that c is metered under when there are too many meters. It
// groups by user and source network, so that cycling client IDs or addresses affects only that
// group.
func (c Client) overflowEntity() metadata.QuotaEntity {
	e := metadata.QuotaEntity{User: protocol.SanitizeLabel(c.User), ClientID: metadata.DefaultEntity}
	if c.From.IsValid() {
		e.IP = preauth.SourcePrefix(c.From).String()
	}
	return e
}

// limit returns the client's rate limit and the entity whose meter it uses, or false if unlimited.
// The most specific quota applies: user before client ID, and exact name before default.
func (c Client) limit(q *metadata.Quotas, k Kind) (rate float64, shared metadata.QuotaEntity, ok bool) {
	for _, user := range [...]string{c.User, metadata.DefaultEntity, ""} {
		for _, id := range [...]string{c.ClientID, metadata.DefaultEntity, ""} {
			emptyEntity := user == "" && id == ""
			lacksClientID := id != "" && c.ClientID == ""
			if emptyEntity || lacksClientID {
				continue
			}

			entity := metadata.QuotaEntity{User: user, ClientID: id}
			rate, ok = q.ByEntity[entity].Limits[kindNames[k]]
			if !ok {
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

// connectionLimit is like Client.limit for an address's connection rate.
func connectionLimit(q *metadata.Quotas, from netip.Addr) (rate float64, shared metadata.QuotaEntity, ok bool) {
	shared.IP = from.Unmap().WithZone("").String()
	for _, ip := range [...]string{shared.IP, metadata.DefaultEntity} {
		rate, ok = q.ByEntity[metadata.QuotaEntity{IP: ip}].Limits[kindNames[Connections]]
		if ok {
			return rate, shared, true
		}
	}
	return 0, shared, false
}

// maxIntegerLimits holds the maximum value of each kind that requires an integer limit.
var maxIntegerLimits = map[Kind]float64{
	ProduceBytes: math.MaxInt64, FetchBytes: math.MaxInt64, Connections: math.MaxInt32,
}
