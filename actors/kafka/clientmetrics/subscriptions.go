// Package clientmetrics decides what clients tell of themselves, and when (KIP-714). Operators make
// subscriptions: which metrics, how often, of which clients. A client asks which concern it, and
// pushes these metrics. Each client program gives itself an instance id, and by that an instance is
// remembered here. Decisions are functions of what is remembered, a request and a time (Instances).
// The Keeper has them for the many connections of a node, and gives what was pushed to a Receiver.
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
	"github.com/troupe-mq/troupe/protocol/group/consumer"
)

// InstanceID is the id of a client program, which it was given or has made up.
type InstanceID [16]byte

// String writes the id as Kafka does.
func (i InstanceID) String() string { return base64.RawURLEncoding.EncodeToString(i[:]) }

// Client is who sends metrics, in the words that subscriptions and receivers have for it.
type Client struct {
	Instance                      InstanceID
	ID                            string
	SoftwareName, SoftwareVersion string
	Address, Port                 string
	Principal                     string
}

// Attribute is something known of a client.
type Attribute struct{ Name, Value string }

// Attributes are what is known of a client, by the names of KIP-714.
func (c *Client) Attributes() []Attribute {
	return []Attribute{
		{"client_instance_id", c.Instance.String()}, {"client_id", c.ID},
		{"client_software_name", c.SoftwareName}, {"client_software_version", c.SoftwareVersion},
		{"client_source_address", c.Address}, {"client_source_port", c.Port},
		{"principal", c.Principal},
	}
}

// matchable are the attributes by which subscriptions choose clients, by their places.
var matchable = func() map[string]int {
	all := make(map[string]int)
	for i, a := range (&Client{}).Attributes() {
		if a.Name != "principal" {
			all[a.Name] = i
		}
	}
	return all
}()

// subscription is what an operator wants to know of some clients.
type subscription struct {
	metrics  []string
	interval time.Duration
	match    map[int]*regexp.Regexp // whole values, by the place of the attribute
}

func (s *subscription) matches(attributes []Attribute) bool {
	for i, pattern := range s.match {
		if !pattern.MatchString(attributes[i].Value) {
			return false
		}
	}
	return true
}

// everything is the name that stands for all metrics.
const everything = "*"

// Check tells why a subscription may not have some settings; nil if it may.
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
	_, err := patterns(set[configdef.SubscribedMatch])
	return err
}

// patterns reads which clients are meant: name=pattern,name=pattern.
func patterns(text string) (map[int]*regexp.Regexp, *protocol.Error) {
	match := make(map[int]*regexp.Regexp)
	for _, item := range configdef.List(text) {
		name, pattern, _ := strings.Cut(item, "=")
		pattern = strings.TrimSpace(pattern)
		at, known := matchable[strings.TrimSpace(name)]
		whole, err := consumer.CompileAnchoredRegex(pattern)
		if !known || pattern == "" || strings.Contains(pattern, "=") || err != nil {
			return nil, protocol.Errorf(kerr.InvalidConfig, "Illegal client matching pattern: %s", item)
		}
		match[at] = whole
	}
	return match, nil
}

// read makes a subscription of its settings. They were checked when they were set; one that this
// build cannot read is for nobody.
func read(set map[string]string) (s subscription, ok bool) {
	match, err := patterns(set[configdef.SubscribedMatch])
	d := configdef.ClientMetrics(configdef.SubscribedInterval)
	interval, bad := d.ParseStored(cmp.Or(set[d.Name], d.Default))
	if err != nil || bad != nil {
		return subscription{}, false
	}
	return subscription{configdef.List(set[configdef.SubscribedMetrics]), interval.Millis(), match}, true
}

// Wanted is what a client is asked for.
type Wanted struct {
	ID       int32    // the same on every node, for as long as the same is asked for
	Metrics  []string // how their names begin, in order; just * for all
	Interval time.Duration
}

// mostSubscriptions count; the metadata has fewer.
const mostSubscriptions = 128

// chosen are some of the subscriptions, a bit for each: no list of metrics is kept for a client.
type chosen [mostSubscriptions / 64]uint64

// Subscriptions are all that there are at a time. Not to be changed.
type Subscriptions struct {
	all     []subscription // in order of name
	version int
}

// Choice is what of some Subscriptions concerns a client.
type Choice struct {
	version  int
	which    chosen
	wanted   int32 // Wanted.ID
	interval time.Duration
}

// Subscribe makes subscriptions of their settings by name. Each version has a number of its own.
func Subscribe(configs map[string]map[string]string, version int) *Subscriptions {
	s := &Subscriptions{version: version}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if one, ok := read(configs[name]); ok && len(s.all) < mostSubscriptions {
			s.all = append(s.all, one)
		}
	}
	return s
}

// Choose holds a client against all patterns.
func (s *Subscriptions) Choose(c *Client) Choice {
	o, attributes := Choice{version: s.version}, c.Attributes()
	for i := range s.all {
		if s.all[i].matches(attributes) {
			o.which[i/64] |= 1 << (i % 64)
		}
	}
	w := s.Wanted(o, c.Instance)
	o.wanted, o.interval = w.ID, w.Interval
	return o
}

// Wanted puts together what is wanted of a client.
func (s *Subscriptions) Wanted(o Choice, of InstanceID) Wanted {
	w := Wanted{}
	for i := range s.all {
		if o.which[i/64]&(1<<(i%64)) == 0 {
			continue
		}
		if w.Metrics = append(w.Metrics, s.all[i].metrics...); w.Interval == 0 || s.all[i].interval < w.Interval {
			w.Interval = s.all[i].interval
		}
	}
	if slices.Contains(w.Metrics, everything) {
		w.Metrics = []string{everything}
	}
	slices.Sort(w.Metrics)
	w.Metrics, w.Interval = slices.Compact(w.Metrics), cmp.Or(w.Interval, configdef.DefaultInterval*time.Millisecond)
	w.ID = w.id(of)
	return w
}

// id is a checksum of what is wanted, and of whom.
func (w *Wanted) id(of InstanceID) int32 {
	text := strings.Join(w.Metrics, ",") + " " + strconv.FormatInt(w.Interval.Milliseconds(), 10)
	folded := uint32(0)
	for part := range slices.Chunk(of[:], 4) {
		folded ^= binary.BigEndian.Uint32(part)
	}
	return int32(crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli)) ^ folded)
}
