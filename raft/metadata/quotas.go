package metadata

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

// QuotaEntity is whom quotas are for: a user, a client id, one with the other, or an IP address
// (KIP-546). What is empty is no part of it.
type QuotaEntity struct {
	User     string `json:"User,omitempty"`
	ClientID string `json:"ClientID,omitempty"`
	IP       string `json:"IP,omitempty"`

	Unknown Unknown `json:"-"`
}

// EveryOther stands in an entity for all names that have no quota of their own: Kafka's default
// entity. No client can have that name.
const EveryOther = "\x00"

// Quota is what an entity may use, by Kafka's names.
type Quota struct {
	Entity QuotaEntity        `json:"Entity"`
	Limits map[string]float64 `json:"Limits"`

	Unknown Unknown `json:"-"`
}

// Bounds of what every node holds of quotas.
const (
	MaxQuotas          = 20_000  // entities in the cluster
	maxQuotaNamesBytes = 4 << 10 // of the names in one entity
)

// Quotas are those of an image. Immutable.
type Quotas struct {
	Of map[QuotaEntity]Quota `json:"Of"`
}

func (e QuotaEntity) compare(o QuotaEntity) int {
	return cmp.Or(cmp.Compare(e.User, o.User), cmp.Compare(e.ClientID, o.ClientID), cmp.Compare(e.IP, o.IP), cmp.Compare(e.Unknown, o.Unknown))
}

// TooLong tells why an entity with its names is not to be given a quota; nil if it may be.
func (e QuotaEntity) TooLong() *protocol.Error {
	return tooLong("a quota's entity", maxQuotaNamesBytes, e.User, e.ClientID, e.IP)
}

// All returns every quota in order of entity; those of a nil Quotas are none.
func (q *Quotas) All() []Quota {
	if q == nil {
		return nil
	}
	return slices.SortedFunc(maps.Values(q.Of), func(a, b Quota) int { return a.Entity.compare(b.Entity) })
}

// quotasOf returns the quotas of a snapshot.
func quotasOf(all []Quota) *Quotas {
	if len(all) == 0 {
		return nil
	}
	q := &Quotas{Of: make(map[QuotaEntity]Quota, len(all))}
	for _, one := range all {
		q.Of[one.Entity] = one
	}
	return q
}

// AlterClientQuotas changes quotas, all or none. Needs a cluster that is Extended.
type AlterClientQuotas struct {
	Entries []QuotaChange `json:"Entries"`
}

// QuotaChange is what changes of an entity's quotas; nil removes one.
type QuotaChange struct {
	Entity QuotaEntity         `json:"Entity"`
	Set    map[string]*float64 `json:"Set"`
}

func (c *AlterClientQuotas) apply(i *Image, _ *Result) *protocol.Error {
	if err := i.RequireExtended("Client quotas"); err != nil {
		return err
	}
	next := &Quotas{Of: make(map[QuotaEntity]Quota)}
	if i.Quotas != nil {
		next.Of = maps.Clone(i.Quotas.Of)
	}
	for _, e := range c.Entries {
		if n := len(e.Entity.User) + len(e.Entity.ClientID) + len(e.Entity.IP); n > maxQuotaNamesBytes {
			return protocol.Errorf(kerr.PolicyViolation, "The names of a quota's entity have %d bytes, more than %d", n, maxQuotaNamesBytes)
		}
		next.set(e)
	}
	if len(next.Of) > MaxQuotas {
		return protocol.Errorf(kerr.PolicyViolation, "There would be quotas for %d entities, more than %d: use those for every other user or client id", len(next.Of), MaxQuotas)
	}
	if i.Quotas = next; len(next.Of) == 0 {
		i.Quotas = nil
	}
	return nil
}

func (q *Quotas) set(c QuotaChange) {
	changed := q.Of[c.Entity]
	changed.Entity, changed.Limits = c.Entity, maps.Clone(changed.Limits)
	if changed.Limits == nil {
		changed.Limits = make(map[string]float64, len(c.Set))
	}
	for key, value := range c.Set {
		if value == nil {
			delete(changed.Limits, key)
		} else {
			changed.Limits[key] = *value
		}
	}
	if q.Of[c.Entity] = changed; len(changed.Limits) == 0 {
		delete(q.Of, c.Entity)
	}
}
