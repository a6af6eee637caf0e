// Package clientmetrics implements client telemetry (KIP-714). Operators configure subscriptions
// that select metrics, a push interval and clients. Each client instance fetches its effective
// subscription and pushes those metrics.
//
// Instances holds the per-instance state and validates requests deterministically. Manager
// synchronizes it across connections and forwards pushes to a Receiver.
package clientmetrics

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/coordination/group/consumer"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// InstanceID identifies a client instance. The broker assigns it or the client chooses it.
type InstanceID [16]byte

// String returns the ID in Kafka's base64 format.
func (i InstanceID) String() string { return base64.RawURLEncoding.EncodeToString(i[:]) }

// Client holds the client properties used by subscriptions and receivers.
type Client struct {
	Instance                      InstanceID
	ID                            string
	SoftwareName, SoftwareVersion string
	Address, Port                 string
	Principal                     string
	Tenant                        fairshare.Tenant
}

// Attribute is a named client property.
type Attribute struct{ Name, Value string }

// Attributes returns the client's properties under their KIP-714 names.
func (c *Client) Attributes() []Attribute {
	return []Attribute{
		{"client_instance_id", c.Instance.String()}, {"client_id", c.ID},
		{"client_software_name", c.SoftwareName}, {"client_software_version", c.SoftwareVersion},
		{"client_source_address", c.Address}, {"client_source_port", c.Port},
		{"principal", c.Principal},
	}
}

// matchableAttributes maps the names allowed in match patterns to their indexes in Attributes.
var matchableAttributes = func() map[string]int {
	all := make(map[string]int)
	for i, a := range (&Client{}).Attributes() {
		if a.Name != "principal" {
			all[a.Name] = i
		}
	}
	return all
}()

// subscription is a parsed client metrics configuration.
type subscription struct {
	metrics  []string
	interval time.Duration
	match    map[int]*regexp.Regexp // anchored patterns by attribute index
}

func (s *subscription) matches(attributes []Attribute) bool {
	for i, pattern := range s.match {
		if !pattern.MatchString(attributes[i].Value) {
			return false
		}
	}
	return true
}

// allMetrics is the wildcard that selects every metric.
const allMetrics = "*"

// Check validates the settings of a subscription.
func Check(set map[string]string) *protocol.Error {
	for _, name := range slices.Sorted(maps.Keys(set)) {
		d := configdef.ClientMetrics(name)
		if d == nil {
			return protocol.Errorf(kerr.InvalidRequest, "Unknown client metrics configuration: %s", name)
		}
		if _, err := d.Parse(set[name]); err != nil {
			return err
		}
	}

	_, err := parseMatchPatterns(set[configdef.SubscribedMatch])
	return err
}

// parseMatchPatterns parses a list of the form name=pattern,name=pattern.
func parseMatchPatterns(text string) (map[int]*regexp.Regexp, *protocol.Error) {
	match := make(map[int]*regexp.Regexp)
	for _, item := range configdef.List(text) {
		name, pattern, _ := strings.Cut(item, "=")
		pattern = strings.TrimSpace(pattern)
		at, known := matchableAttributes[strings.TrimSpace(name)]
		anchored, err := consumer.CompileAnchoredRegex(pattern)
		if !known || pattern == "" || strings.Contains(pattern, "=") || err != nil {
			return nil, protocol.Errorf(kerr.InvalidConfig, "Illegal client matching pattern: %s", item)
		}
		match[at] = anchored
	}
	return match, nil
}

// parseSubscription parses stored settings, which were validated when set. It returns false if this
// build cannot parse them.
func parseSubscription(set map[string]string) (s subscription, ok bool) {
	match, err := parseMatchPatterns(set[configdef.SubscribedMatch])
	d := configdef.ClientMetrics(configdef.SubscribedInterval)
	interval, parseErr := d.ParseStored(cmp.Or(set[d.Name], d.Default))
	if err != nil || parseErr != nil {
		return subscription{}, false
	}

	return subscription{
		metrics:  configdef.List(set[configdef.SubscribedMetrics]),
		interval: interval.Millis(),
		match:    match,
	}, true
}

// ClientSubscription is the merged result of all subscriptions that match a client.
type ClientSubscription struct {
	ID       int32    // equal on all nodes while Metrics and Interval are unchanged
	Metrics  []string // sorted name prefixes, or only "*"
	Interval time.Duration
}

// maxSubscriptions limits the active subscriptions. The metadata limit is lower.
const maxSubscriptions = 128

// subscriptionSet is a bit set of subscription indexes, which avoids storing a metric list per
// client.
type subscriptionSet [maxSubscriptions / 64]uint64

// Subscriptions is an immutable snapshot of all subscriptions.
type Subscriptions struct {
	all     []subscription // in order of name
	version int
}

// Selection records the subscriptions that match a client in one version of Subscriptions.
type Selection struct {
	version        int
	matched        subscriptionSet
	subscriptionID int32 // ClientSubscription.ID
	interval       time.Duration
}

// NewSubscriptions parses subscription settings keyed by name. Each snapshot needs a distinct
// version.
func NewSubscriptions(configs map[string]map[string]string, version int) *Subscriptions {
	s := &Subscriptions{version: version}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if sub, ok := parseSubscription(configs[name]); ok && len(s.all) < maxSubscriptions {
			s.all = append(s.all, sub)
		}
	}
	return s
}

// Select matches c against all subscriptions.
func (s *Subscriptions) Select(c *Client) Selection {
	selection := Selection{version: s.version}
	attributes := c.Attributes()
	for i := range s.all {
		if s.all[i].matches(attributes) {
			selection.matched[i/64] |= 1 << (i % 64)
		}
	}

	merged := s.Merge(selection, c.Instance)
	selection.subscriptionID = merged.ID
	selection.interval = merged.Interval
	return selection
}

// Merge combines the selected subscriptions into the union of their metrics and their shortest
// interval.
func (s *Subscriptions) Merge(selection Selection, instanceID InstanceID) ClientSubscription {
	merged := ClientSubscription{}
	for i := range s.all {
		if selection.matched[i/64]&(1<<(i%64)) == 0 {
			continue
		}
		merged.Metrics = append(merged.Metrics, s.all[i].metrics...)
		if merged.Interval == 0 || s.all[i].interval < merged.Interval {
			merged.Interval = s.all[i].interval
		}
	}

	if slices.Contains(merged.Metrics, allMetrics) {
		merged.Metrics = []string{allMetrics}
	}
	slices.Sort(merged.Metrics)
	merged.Metrics = slices.Compact(merged.Metrics)
	merged.Interval = cmp.Or(merged.Interval, configdef.DefaultInterval*time.Millisecond)

	merged.ID = merged.computeID(instanceID)
	return merged
}

// computeID returns a checksum of the metrics, interval and instance ID.
func (s *ClientSubscription) computeID(instanceID InstanceID) int32 {
	text := strings.Join(s.Metrics, ",") + " " + strconv.FormatInt(s.Interval.Milliseconds(), 10)
	folded := uint32(0)
	for part := range slices.Chunk(instanceID[:], 4) {
		folded ^= binary.BigEndian.Uint32(part)
	}
	return int32(crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli)) ^ folded)
}
