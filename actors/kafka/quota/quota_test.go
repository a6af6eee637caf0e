package quota

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/troupe-mq/troupe/raft/metadata"
)

var startTime = time.Unix(1000, 0)

// newQuotas returns quotas of one kind. Keys have the form "user/client-id", with * for the default
// entity.
func newQuotas(k Kind, rates map[string]float64) *metadata.Quotas {
	q := &metadata.Quotas{ByEntity: make(map[metadata.QuotaEntity]metadata.Quota)}
	for spec, rate := range rates {
		e := parseTestEntity(spec)
		q.ByEntity[e] = metadata.Quota{Entity: e, Limits: map[string]float64{k.String(): rate}}
	}
	return q
}

func parseTestEntity(spec string) (e metadata.QuotaEntity) {
	for at, c := range spec {
		if c == '/' {
			e.User, e.ClientID = spec[:at], spec[at+1:]
		}
	}
	for _, name := range []*string{&e.User, &e.ClientID} {
		if *name == "*" {
			*name = metadata.DefaultEntity
		}
	}
	return e
}

// Precedence and meter sharing match Kafka.
func TestQuotaPrecedence(t *testing.T) {
	all := map[string]float64{}
	for i, c := range []struct {
		spec   string // entity whose quota is added
		shared string // expected meter for user u and client ID c
	}{
		{"/*", "/c"}, {"/c", "/c"}, {"*/", "u/"}, {"*/*", "u/c"}, {"*/c", "u/c"}, {"u/", "u/"}, {"u/*", "u/c"},
		{"u/c", "u/c"},
	} {
		all[c.spec] = float64(i + 1)
		rate, shared, ok := Client{User: "u", ClientID: "c"}.limit(newQuotas(ProduceBytes, all), ProduceBytes)
		if !ok || rate != float64(i+1) || shared != parseTestEntity(c.shared) {
			t.Errorf("after adding %s: unexpected limit %v for %+v (ok=%v)", c.spec, rate, shared, ok)
		}
	}
	if rate, _, _ := (Client{User: "u"}).limit(newQuotas(ProduceBytes, all), ProduceBytes); rate != 6 {
		t.Errorf("without a client ID: got rate %v, want 6", rate)
	}
	if _, _, ok := (Client{User: "u"}).limit(newQuotas(ProduceBytes, map[string]float64{"/*": 1}), ProduceBytes); ok {
		t.Error("default client ID quota applied to an empty client ID")
	}
	if _, _, ok := (Client{User: "u", ClientID: "c"}).limit(newQuotas(ProduceBytes, all), FetchBytes); ok {
		t.Error("produce quota applied to fetch")
	}
}

func TestChargeReturnsThrottleTime(t *testing.T) {
	k, q := NewManager(), newQuotas(ProduceBytes, map[string]float64{"*/": 100})
	charge := func(user string, after time.Duration, amount float64, want time.Duration) {
		t.Helper()
		if got := k.Charge(q, startTime.Add(after), Client{User: user}, ProduceBytes, amount); got != want {
			t.Errorf("%s: got throttle time %v, want %v", user, got, want)
		}
	}
	charge("a", 0, 1000, 0) // within the ten-second burst
	charge("a", 0, 300, 3*time.Second)
	charge("b", 0, 300, 0)
	charge("a", time.Second, 0, 2*time.Second)
	charge("a", 4*time.Second, 0, 0)
	charge("a", 4*time.Second, 100_000, time.Minute)
	charge("a", 3*time.Second, 0, time.Minute) // the clock moves backward
	q = newQuotas(ProduceBytes, map[string]float64{"*/": 100_000})
	charge("a", 4*time.Second, 0, 0)
	charge("a", time.Hour, 1_000_000, 0)
	if top := k.TopUsage(1); len(top) != 1 || top[0].Entity.User != "a" ||
		top[0].Used != 1_101_300+100 && top[0].Used != 1_101_300 || top[0].Throttled != 63*time.Second {
		t.Errorf("%+v", top)
	}
}

// Usage that was within the old quota does not cause extra throttling under a lower quota.
func TestLoweredQuotaPreservesThrottleTime(t *testing.T) {
	k, c := NewManager(), Client{User: "u"}
	k.Charge(newQuotas(FetchBytes, map[string]float64{"u/": 1024}), startTime, c, FetchBytes, 12*1024)
	lower := newQuotas(FetchBytes, map[string]float64{"u/": 1})
	if got := k.Charge(lower, startTime, c, FetchBytes, 0); got != 2*time.Second ||
		k.ExceedsMaxThrottle(lower, startTime, c, FetchBytes) {
		t.Errorf("got throttle time %v, want 2s", got)
	}
	k.Charge(lower, startTime, c, FetchBytes, 60)
	if !k.ExceedsMaxThrottle(lower, startTime.Add(time.Second), c, FetchBytes) ||
		k.ExceedsMaxThrottle(lower, startTime.Add(3*time.Second), c, FetchBytes) {
		t.Error("want ExceedsMaxThrottle only while the excess is at least one minute")
	}
}

// A long throttle would delay heartbeats and expire group sessions. The excess carries over to
// later responses.
func TestRequestTimeThrottleCapped(t *testing.T) {
	k, q := NewManager(), newQuotas(RequestTime, map[string]float64{"u/": 100})
	for i, amount := range []float64{1e6, 0, 0, 0} {
		if got := k.Charge(q, startTime.Add(time.Duration(i)*time.Minute), Client{User: "u"}, RequestTime,
			amount); got != time.Second {
			t.Errorf("got throttle time %v after %d minutes, want 1s", got, i)
		}
	}
}

func TestTryChargeSkipsRejectedUsage(t *testing.T) {
	k, q := NewManager(), newQuotas(ControllerMutations, map[string]float64{"u/": 2})
	take := func(n float64) time.Duration {
		return k.TryCharge(q, startTime, Client{User: "u"}, ControllerMutations, n)
	}
	if take(30) != 0 || take(1) != 5*time.Second || take(1) != 5*time.Second {
		t.Error("want the first charge accepted and the rejected charges not counted")
	}
}

func TestConnections(t *testing.T) {
	k, q := NewManager(), newQuotas(Connections, nil)
	other, own := metadata.QuotaEntity{IP: metadata.DefaultEntity}, metadata.QuotaEntity{IP: "10.0.0.1"}
	q.ByEntity[other] = metadata.Quota{Limits: map[string]float64{"connection_creation_rate": 1}}
	q.ByEntity[own] = metadata.Quota{Limits: map[string]float64{"connection_creation_rate": 2}}
	for from, want := range map[string]int{"10.0.0.1": 21, "10.0.0.2": 11, "::ffff:10.0.0.3": 11} {
		n := 0
		for range 100 {
			if k.AllowConnection(q, startTime, netip.MustParseAddr(from)) {
				n++
			}
		}
		if n != want {
			t.Errorf("%s: got %d connections, want %d", from, n, want)
		}
	}
}

// Cycling client IDs neither evades the quota nor exhausts memory.
func TestMetersAreBounded(t *testing.T) {
	k, q := NewManager(), newQuotas(ProduceBytes, map[string]float64{"/*": 1})
	throttled := 0
	for i := range 2 * maxMeters {
		if k.Charge(q, startTime, Client{ClientID: fmt.Sprint(i)}, ProduceBytes, 5) > 0 {
			throttled++
		}
	}
	if n := len(k.kinds[ProduceBytes].byEntity); n > maxMeters+1 || throttled < maxMeters-10 {
		t.Errorf("got %d meters and %d throttled clients, want about maxMeters of each", n, throttled)
	}
	k.Charge(q, startTime.Add(time.Hour), Client{ClientID: "new"}, ProduceBytes, 5)
	if n := len(k.kinds[ProduceBytes].byEntity); n > 2 {
		t.Errorf("got %d meters after eviction, want at most 2", n)
	}
}

// A client that cycles client IDs or addresses throttles only itself.
func TestOverflowMetersIsolateClients(t *testing.T) {
	one, other := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	for name, clients := range map[string][2]Client{ // the abusive client and a bystander
		"two users":                 {{User: "a"}, {User: "b"}},
		"user and anonymous client": {{User: "a"}, {User: "ANONYMOUS", From: other}},
		"two anonymous clients":     {{User: "ANONYMOUS", From: one}, {User: "ANONYMOUS", From: other}},
	} {
		k, q := NewManager(), newQuotas(ProduceBytes, map[string]float64{"/*": 1})
		throttle := time.Duration(0)
		for i := range maxMeters + 10 {
			clients[0].ClientID = fmt.Sprint(i)
			throttle = k.Charge(q, startTime, clients[0], ProduceBytes, 5)
		}
		clients[1].ClientID = "c"
		if wait := k.Charge(q, startTime, clients[1], ProduceBytes, 5); throttle == 0 || wait > 0 {
			t.Errorf("%s: got throttle times %v and %v, want only the first client throttled", name, throttle, wait)
		}
	}
	k, q := NewManager(), newQuotas(Connections, nil)
	q.ByEntity[metadata.QuotaEntity{IP: metadata.DefaultEntity}] = metadata.Quota{
		Limits: map[string]float64{"connection_creation_rate": 1},
	}
	admitted := true
	for i := range maxMeters + 20 {
		admitted = k.AllowConnection(q, startTime, netip.AddrFrom16([16]byte{0: 0x20, 14: byte(i >> 8), 15: byte(i)}))
	}
	if admitted || !k.AllowConnection(q, startTime, other) {
		t.Errorf("abusive network admitted = %v; want it rejected and the other address admitted", admitted)
	}
}

// The number of overflow meters is also limited.
func TestOverflowMetersBounded(t *testing.T) {
	k, q := NewManager(), newQuotas(ProduceBytes, map[string]float64{"*/": 1})
	for i := range 3 * maxMeters {
		k.Charge(q, startTime, Client{User: fmt.Sprint(i)}, ProduceBytes, 5)
	}
	if n := len(k.kinds[ProduceBytes].byEntity); n > 2*maxMeters+1 {
		t.Errorf("got %d meters, want at most 2*maxMeters+1", n)
	}
}

// Entity names are client-controlled and appear in metrics.
func TestEntityNamesSanitized(t *testing.T) {
	k, q := NewManager(), newQuotas(ProduceBytes, map[string]float64{"*/*": 1})
	for _, id := range []string{"\xff", strings.Repeat("é", 10_000), "x" + strings.Repeat("é", 10_000)} {
		k.Charge(q, startTime, Client{User: id, ClientID: id}, ProduceBytes, 5)
	}
	for _, u := range k.TopUsage(10) {
		if e := u.Entity; len(e.User) > 255 || !utf8.ValidString(e.User) || len(e.ClientID) > 255 ||
			!utf8.ValidString(e.ClientID) || e.ClientID == "" {
			t.Errorf("unsanitized client ID %q or user %q", e.ClientID, e.User)
		}
	}
}

func TestEntities(t *testing.T) {
	name := func(s string) *string { return &s }
	for _, c := range []struct {
		parts   []Part
		want    metadata.QuotaEntity
		wantErr bool
	}{
		{
			parts: []Part{{UserType, name("u")}, {ClientIDType, nil}},
			want:  metadata.QuotaEntity{User: "u", ClientID: metadata.DefaultEntity},
		},
		{parts: []Part{{IPType, name("::ffff:10.0.0.1")}}, want: metadata.QuotaEntity{IP: "10.0.0.1"}},
		{parts: []Part{{IPType, nil}}, want: metadata.QuotaEntity{IP: metadata.DefaultEntity}},
		{parts: nil, wantErr: true},
		{parts: []Part{{IPType, name("host")}}, wantErr: true},
		{parts: []Part{{IPType, nil}, {UserType, nil}}, wantErr: true},
		{parts: []Part{{UserType, nil}, {UserType, name("u")}}, wantErr: true},
		{parts: []Part{{UserType, name("")}}, wantErr: true},
		{parts: []Part{{UserType, name(metadata.DefaultEntity)}}, wantErr: true},
		{parts: []Part{{"group", nil}}, wantErr: true},
	} {
		got, err := ParseEntity(c.parts)
		if (err != nil) != c.wantErr || !c.wantErr && got != c.want {
			t.Errorf("%+v: %+v, %v", c.parts, got, err)
		}
		if !c.wantErr && len(Parts(got)) != len(c.parts) {
			t.Errorf("round trip of %+v returned %+v", c.parts, Parts(got))
		}
	}
}

func TestLimitsAreChecked(t *testing.T) {
	user, ip := metadata.QuotaEntity{User: "u"}, metadata.QuotaEntity{IP: "10.0.0.1"}
	for _, c := range []struct {
		of    metadata.QuotaEntity
		name  string
		value float64
		valid bool
	}{
		{user, "producer_byte_rate", 1, true}, {user, "producer_byte_rate", 0, false},
		{user, "producer_byte_rate", 1.5, false}, {user, "request_percentage", 0.5, true},
		{user, "connection_creation_rate", 1, false}, {ip, "connection_creation_rate", 1, true},
		{ip, "connection_creation_rate", 1 << 40, false},
		{ip, "producer_byte_rate", 1, false}, {user, "nonsense", 1, false},
	} {
		if err := CheckLimit(c.of, c.name, c.value); (err == nil) != c.valid {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
