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

var began = time.Unix(1000, 0)

// given returns quotas of a kind; entities are "user/client id", * is every other.
func given(k Kind, rates map[string]float64) *metadata.Quotas {
	q := &metadata.Quotas{ByEntity: make(map[metadata.QuotaEntity]metadata.Quota)}
	for who, rate := range rates {
		e := entity(who)
		q.ByEntity[e] = metadata.Quota{Entity: e, Limits: map[string]float64{k.String(): rate}}
	}
	return q
}

func entity(who string) (e metadata.QuotaEntity) {
	for at, c := range who {
		if c == '/' {
			e.User, e.ClientID = who[:at], who[at+1:]
		}
	}
	for _, name := range []*string{&e.User, &e.ClientID} {
		if *name == "*" {
			*name = metadata.DefaultEntity
		}
	}
	return e
}

// Kafka's order of precedence, and who shares what.
func TestTheMostSpecificQuotaCounts(t *testing.T) {
	all := map[string]float64{}
	for i, c := range []struct {
		who    string // whose quota is added
		shared string // that u with the client id c shares it with
	}{{"/*", "/c"}, {"/c", "/c"}, {"*/", "u/"}, {"*/*", "u/c"}, {"*/c", "u/c"}, {"u/", "u/"}, {"u/*", "u/c"}, {"u/c", "u/c"}} {
		all[c.who] = float64(i + 1)
		rate, shared, ok := Client{User: "u", ClientID: "c"}.limit(given(ProduceBytes, all), ProduceBytes)
		if !ok || rate != float64(i+1) || shared != entity(c.shared) {
			t.Errorf("with %s: %v of %+v (%v)", c.who, rate, shared, ok)
		}
	}
	if rate, _, _ := (Client{User: "u"}).limit(given(ProduceBytes, all), ProduceBytes); rate != 6 {
		t.Errorf("without a client id: %v", rate)
	}
	if _, _, ok := (Client{User: "u"}).limit(given(ProduceBytes, map[string]float64{"/*": 1}), ProduceBytes); ok {
		t.Error("who gives no client id has that of every other")
	}
	if _, _, ok := (Client{User: "u", ClientID: "c"}).limit(given(ProduceBytes, all), FetchBytes); ok {
		t.Error("a quota for writing counts for reading")
	}
}

func TestUseBeyondTheQuotaIsPaidWithSilence(t *testing.T) {
	k, q := NewManager(), given(ProduceBytes, map[string]float64{"*/": 100})
	charge := func(user string, after time.Duration, amount float64, want time.Duration) {
		t.Helper()
		if got := k.Charge(q, began.Add(after), Client{User: user}, ProduceBytes, amount); got != want {
			t.Errorf("%s is silent for %v, want %v", user, got, want)
		}
	}
	charge("a", 0, 1000, 0) // ten seconds' worth were saved up
	charge("a", 0, 300, 3*time.Second)
	charge("b", 0, 300, 0)
	charge("a", time.Second, 0, 2*time.Second)
	charge("a", 4*time.Second, 0, 0)
	charge("a", 4*time.Second, 100_000, time.Minute)
	charge("a", 3*time.Second, 0, time.Minute) // clocks go back
	q = given(ProduceBytes, map[string]float64{"*/": 100_000})
	charge("a", 4*time.Second, 0, 0)
	charge("a", time.Hour, 1_000_000, 0)
	if maxValue := k.TopUsage(1); len(maxValue) != 1 || maxValue[0].Entity.User != "a" || maxValue[0].Used != 1_101_300+100 && maxValue[0].Used != 1_101_300 || maxValue[0].Throttled != 63*time.Second {
		t.Errorf("%+v", maxValue)
	}
}

// A client owes as many seconds as before when its quota is lowered: what it was allowed to use
// does not keep it from being served.
func TestALowerQuotaMakesNoDebt(t *testing.T) {
	k, c := NewManager(), Client{User: "u"}
	k.Charge(given(FetchBytes, map[string]float64{"u/": 1024}), began, c, FetchBytes, 12*1024)
	lower := given(FetchBytes, map[string]float64{"u/": 1})
	if got := k.Charge(lower, began, c, FetchBytes, 0); got != 2*time.Second || k.ExceedsMaxThrottle(lower, began, c, FetchBytes) {
		t.Errorf("silent for %v, want 2s", got)
	}
	k.Charge(lower, began, c, FetchBytes, 60)
	if !k.ExceedsMaxThrottle(lower, began.Add(time.Second), c, FetchBytes) || k.ExceedsMaxThrottle(lower, began.Add(3*time.Second), c, FetchBytes) {
		t.Error("overdrawn is who owes a minute, and no longer than that")
	}
}

// Heartbeats are requests, too: who is silent for longer than its session lasts is thrown out of
// its group. What is owed is asked for again with the next answers.
func TestWorkIsPaidInShortSilences(t *testing.T) {
	k, q := NewManager(), given(RequestTime, map[string]float64{"u/": 100})
	for i, amount := range []float64{1e6, 0, 0, 0} {
		if got := k.Charge(q, began.Add(time.Duration(i)*time.Minute), Client{User: "u"}, RequestTime, amount); got != time.Second {
			t.Errorf("silent for %v after %d minutes, want a second", got, i)
		}
	}
}

func TestChangesAreRefusedBeforeTheyAreCounted(t *testing.T) {
	k, q := NewManager(), given(ControllerMutations, map[string]float64{"u/": 2})
	take := func(n float64) time.Duration { return k.TryCharge(q, began, Client{User: "u"}, ControllerMutations, n) }
	if take(30) != 0 || take(1) != 5*time.Second || take(1) != 5*time.Second {
		t.Error("a change is taken while nothing is owed, and counts for nothing if it is refused")
	}
}

func TestConnections(t *testing.T) {
	k, q := NewManager(), given(Connections, nil)
	other, own := metadata.QuotaEntity{IP: metadata.DefaultEntity}, metadata.QuotaEntity{IP: "10.0.0.1"}
	q.ByEntity[other] = metadata.Quota{Limits: map[string]float64{"connection_creation_rate": 1}}
	q.ByEntity[own] = metadata.Quota{Limits: map[string]float64{"connection_creation_rate": 2}}
	for from, want := range map[string]int{"10.0.0.1": 21, "10.0.0.2": 11, "::ffff:10.0.0.3": 11} {
		n := 0
		for range 100 {
			if k.AllowConnection(q, began, netip.MustParseAddr(from)) {
				n++
			}
		}
		if n != want {
			t.Errorf("%s opens %d connections at once, want %d", from, n, want)
		}
	}
}

// Nobody is free of a quota by always taking another name, nor fills the memory.
func TestMetersAreBounded(t *testing.T) {
	k, q := NewManager(), given(ProduceBytes, map[string]float64{"/*": 1})
	silenced := 0
	for i := range 2 * maxMeters {
		if k.Charge(q, began, Client{ClientID: fmt.Sprint(i)}, ProduceBytes, 5) > 0 {
			silenced++
		}
	}
	if n := len(k.kinds[ProduceBytes].byEntity); n > maxMeters+1 || silenced < maxMeters-10 {
		t.Errorf("%d meters, %d were silenced", n, silenced)
	}
	k.Charge(q, began.Add(time.Hour), Client{ClientID: "new"}, ProduceBytes, 5)
	if n := len(k.kinds[ProduceBytes].byEntity); n > 2 {
		t.Errorf("%d meters are left of clients that are gone", n)
	}
}

// Whoever invents client ids, or addresses in its own network, silences itself and nobody else.
func TestWhoTakesManyNamesPaysForThem(t *testing.T) {
	one, other := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	for name, of := range map[string][2]Client{ // who invents, and who does not
		"two users":                {{User: "a"}, {User: "b"}},
		"a user and somebody else": {{User: "a"}, {User: "ANONYMOUS", From: other}},
		"two without a name":       {{User: "ANONYMOUS", From: one}, {User: "ANONYMOUS", From: other}},
	} {
		k, q := NewManager(), given(ProduceBytes, map[string]float64{"/*": 1})
		silent := time.Duration(0)
		for i := range maxMeters + 10 {
			of[0].ClientID = fmt.Sprint(i)
			silent = k.Charge(q, began, of[0], ProduceBytes, 5)
		}
		of[1].ClientID = "c"
		if wait := k.Charge(q, began, of[1], ProduceBytes, 5); silent == 0 || wait > 0 {
			t.Errorf("%s: who invents names is silent for %v, and the other for %v", name, silent, wait)
		}
	}
	k, q := NewManager(), given(Connections, nil)
	q.ByEntity[metadata.QuotaEntity{IP: metadata.DefaultEntity}] = metadata.Quota{Limits: map[string]float64{"connection_creation_rate": 1}}
	admitted := true
	for i := range maxMeters + 20 {
		admitted = k.AllowConnection(q, began, netip.AddrFrom16([16]byte{0: 0x20, 14: byte(i >> 8), 15: byte(i)}))
	}
	if admitted || !k.AllowConnection(q, began, other) {
		t.Errorf("who has many addresses is let in: %v; or the other is not", admitted)
	}
}

// Crowds may be many, too.
func TestCrowdsAreBounded(t *testing.T) {
	k, q := NewManager(), given(ProduceBytes, map[string]float64{"*/": 1})
	for i := range 3 * maxMeters {
		k.Charge(q, began, Client{User: fmt.Sprint(i)}, ProduceBytes, 5)
	}
	if n := len(k.kinds[ProduceBytes].byEntity); n > 2*maxMeters+1 {
		t.Errorf("%d meters", n)
	}
}

// Anybody may give any name, and metrics show it.
func TestNamesAreKeptShortAndReadable(t *testing.T) {
	k, q := NewManager(), given(ProduceBytes, map[string]float64{"*/*": 1})
	for _, id := range []string{"\xff", strings.Repeat("é", 10_000), "x" + strings.Repeat("é", 10_000)} {
		k.Charge(q, began, Client{User: id, ClientID: id}, ProduceBytes, 5)
	}
	for _, u := range k.TopUsage(10) {
		if e := u.Entity; len(e.User) > 255 || !utf8.ValidString(e.User) || len(e.ClientID) > 255 || !utf8.ValidString(e.ClientID) || e.ClientID == "" {
			t.Errorf("%q of %q", e.ClientID, e.User)
		}
	}
}

func TestEntities(t *testing.T) {
	name := func(s string) *string { return &s }
	for _, c := range []struct {
		parts []Part
		want  metadata.QuotaEntity
		wrong bool
	}{
		{parts: []Part{{UserType, name("u")}, {ClientIDType, nil}}, want: metadata.QuotaEntity{User: "u", ClientID: metadata.DefaultEntity}},
		{parts: []Part{{IPType, name("::ffff:10.0.0.1")}}, want: metadata.QuotaEntity{IP: "10.0.0.1"}},
		{parts: []Part{{IPType, nil}}, want: metadata.QuotaEntity{IP: metadata.DefaultEntity}},
		{parts: nil, wrong: true},
		{parts: []Part{{IPType, name("host")}}, wrong: true},
		{parts: []Part{{IPType, nil}, {UserType, nil}}, wrong: true},
		{parts: []Part{{UserType, nil}, {UserType, name("u")}}, wrong: true},
		{parts: []Part{{UserType, name("")}}, wrong: true},
		{parts: []Part{{UserType, name(metadata.DefaultEntity)}}, wrong: true},
		{parts: []Part{{"group", nil}}, wrong: true},
	} {
		got, err := ParseEntity(c.parts)
		if (err != nil) != c.wrong || !c.wrong && got != c.want {
			t.Errorf("%+v: %+v, %v", c.parts, got, err)
		}
		if !c.wrong && len(Parts(got)) != len(c.parts) {
			t.Errorf("%+v is told as %+v", c.parts, Parts(got))
		}
	}
}

func TestLimitsAreChecked(t *testing.T) {
	user, ip := metadata.QuotaEntity{User: "u"}, metadata.QuotaEntity{IP: "10.0.0.1"}
	for _, c := range []struct {
		of    metadata.QuotaEntity
		name  string
		value float64
		right bool
	}{
		{user, "producer_byte_rate", 1, true}, {user, "producer_byte_rate", 0, false}, {user, "producer_byte_rate", 1.5, false}, {user, "request_percentage", 0.5, true},
		{user, "connection_creation_rate", 1, false}, {ip, "connection_creation_rate", 1, true}, {ip, "connection_creation_rate", 1 << 40, false},
		{ip, "producer_byte_rate", 1, false}, {user, "nonsense", 1, false},
	} {
		if err := CheckLimit(c.of, c.name, c.value); (err == nil) != c.right {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
