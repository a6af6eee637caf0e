package httpauth

import (
	"net/http/httptest"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/authz"
)

type validTokens struct{}

func (validTokens) AuthenticateBearer(string) (authz.Principal, authz.Groups, error) {
	return authz.Principal{Type: "User", Name: "app"}, "ops\n", nil
}

func (validTokens) DelegationOwner(string, string) (authz.Principal, bool) {
	return authz.Anonymous, false
}

func TestAuthenticateClient(t *testing.T) {
	const local, remote = "127.0.0.1:1", "192.0.2.1:1"
	g := New(Options{Token: "admin", TokenOptional: true, Tokens: validTokens{}, RequireRemoteAuthentication: true})
	for _, c := range []struct {
		from, url, header, value string
		want                     int
	}{
		{local, "http://localhost", "Accept", "*/*", 0},
		{local, "http://rebound.example", "Accept", "*/*", 403},
		{local, "http://localhost", "Origin", "https://other.example", 403},
		{local, "http://localhost", "X-Forwarded-For", "192.0.2.1", 401},
		{remote, "http://broker", "Accept", "*/*", 401},
		{remote, "http://broker", "Authorization", "Bearer ey.b.c", 403},
		{remote, "https://broker", "Authorization", "Bearer ey.b.c", 0},
		{remote, "https://broker", "Authorization", "Bearer admin", 0},
		{remote, "https://broker", "Authorization", "Bearer wrong", 401},
	} {
		r := httptest.NewRequest("POST", c.url, nil)
		r.RemoteAddr = c.from
		r.Header.Set(c.header, c.value)
		if _, denial := g.AuthenticateClient(r); (denial == nil) != (c.want == 0) || denial != nil && denial.Code != c.want {
			t.Errorf("%+v: got %#v", c, denial)
		}
	}
}

func TestBearerCallerHasGroups(t *testing.T) {
	r := httptest.NewRequest("GET", "https://localhost/subjects", nil)
	r.Header.Set("Authorization", "Bearer ey.a.b")
	if v, denial := New(Options{Tokens: validTokens{}}).AuthenticateClient(r); denial != nil || v.Groups != "ops\n" {
		t.Errorf("got groups %q and denial %v", v.Groups, denial)
	}
}
