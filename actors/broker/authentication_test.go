package broker_test

import (
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/registryhook"
	"github.com/troupe-mq/troupe/actors/broker/startup"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/storage/memory"
)

func TestHTTPRequiresConfiguredAuthentication(t *testing.T) {
	check := func(t *testing.T, b *broker.Broker, user string) {
		for _, path := range []string{
			"/metrics", "/admin/node", "/admin/status", "/admin/connections", "/debug/stages", "/debug/pprof/",
			"/debug/progress",
			"/console/", "/console/nodes/1", "/console/topics", "/console/new-topic", "/console/groups",
			"/console/transactions", "/console/access", "/console/quotas", "/console/clients",
			"/console/backups",
		} {
			anonymous, _ := getAsUser(t, b, "", "", path)
			authenticated, _ := getAsUser(t, b, user, "secret", path)
			if anonymous != http.StatusUnauthorized || authenticated != http.StatusOK {
				t.Errorf("%s: got %d anonymously and %d as %s, want 401 and 200", path, anonymous, authenticated, user)
			}
		}
		for _, path := range []string{"/healthz", "/readyz"} {
			if code, _ := getAsUser(t, b, "", "", path); code/100 == 4 {
				t.Errorf("%s: got %d, want public access", path, code)
			}
		}
		if code, _ := getAsUser(t, b, user, "secret", "/debug/pprof/cmdline"); code != http.StatusNotFound {
			t.Errorf("command line: got %d, want 404", code)
		}
	}
	t.Run("admin token", func(t *testing.T) {
		b := startSingleBroker(t, memory.New(), func(c *broker.Config) { c.AdminToken = "secret" })
		defer stopBrokers(t, b)
		check(t, b, "admin.token")
	})
	t.Run("SASL without an authorizer", func(t *testing.T) {
		b, options := startSecuredBroker(t, func(c *broker.Config) {
			delete(c.Settings, "authorizer.class.name")
			delete(c.Settings, "super.users")
		})
		newSuperUserClient(t, options, "t") // waits for the initial users
		check(t, b, "alice")
	})
}

func TestLoopbackListenerDoesNotOpenHTTPToRemoteCallers(t *testing.T) {
	b, _ := startSecuredBroker(t, func(c *broker.Config) {
		delete(c.Settings, "authorizer.class.name")
		delete(c.Settings, "super.users")
		c.Listeners = append(c.Listeners, broker.Listener{Name: "PLAINTEXT", Listen: "127.0.0.1:0"})
		c.Listeners[0].AdvertisedHost = ""
		c.HTTPS, c.Console = true, broker.ConsoleOpen
	})
	for path, want := range map[string]int{
		"/metrics": 401, "/admin/node": 401, "/admin/status": 401, "/admin/connections": 401,
		"/console/": 401, "/console/topics": 401, "/debug/pprof/": 403, "/healthz": 200,
	} {
		local, _ := getFromHost(t, b, "127.0.0.1", "", path)
		remote, _ := getFromHost(t, b, "127.0.0.1", "", path, "X-Forwarded-For", "192.0.2.1")
		if local != http.StatusOK || remote != want {
			t.Errorf("%s: got %d locally and %d remotely, want 200 and %d", path, local, remote, want)
		}
	}
}

// Migrated Kafka configurations often have a private PLAINTEXT listener with an anonymous super
// user.
func TestPrivateListenerDoesNotOpenHTTP(t *testing.T) {
	for _, c := range []struct {
		name           string
		allowAnonymous bool
		want           int
	}{
		{name: "default", want: http.StatusUnauthorized},
		{name: "opt-out", allowAnonymous: true, want: http.StatusOK},
	} {
		t.Run(c.name, func(t *testing.T) {
			b, _ := startSecuredBroker(t, func(config *broker.Config) {
				config.Listeners = append(config.Listeners, broker.Listener{Name: "PLAINTEXT", Listen: ":0"})
				config.Settings["super.users"] = "User:admin;User:ANONYMOUS"
				config.Insecure = true
				config.HTTPS = true
				config.Console = broker.ConsoleOpen
				config.AllowAnonymousHTTP = c.allowAnonymous
				hooksOf(config).Registry = registryhook.New("127.0.0.1:0")
			})

			// A proxied request counts as remote.
			const header, client = "X-Forwarded-For", "192.0.2.1"
			for _, path := range []string{"/metrics", "/admin/connections", "/console/", "/console/topics"} {
				if got, _ := getFromHost(t, b, "127.0.0.1", "", path); got != c.want {
					t.Errorf("local request for %s: got status %d, want %d", path, got, c.want)
				}
				if got, _ := getFromHost(t, b, "127.0.0.1", "", path, header, client); got != c.want {
					t.Errorf("remote request for %s: got status %d, want %d", path, got, c.want)
				}
			}

			got := requestRegistry(t, b, func(r *http.Request) { r.Header.Set(header, client) })
			if got != c.want {
				t.Errorf("remote registry request: got status %d, want %d", got, c.want)
			}
		})
	}
}

// A proxy on the node's machine need not add a header, so its requests appear local.
func TestReachableSecuredNodeRequiresLocalLogin(t *testing.T) {
	for port, expose := range map[string]func(*broker.Config){
		"Kafka":    func(c *broker.Config) { c.Listeners[0].Listen = ":0" },
		"HTTP":     func(c *broker.Config) { c.HTTP = ":0" },
		"registry": func(c *broker.Config) { hooksOf(c).Registry.Listen = ":0" },

		"advertised Kafka":    func(c *broker.Config) { c.Listeners[0].AdvertisedHost = "broker.example" },
		"advertised control":  func(c *broker.Config) { c.Control.Advertised = "broker.example:9093" },
		"advertised registry": func(c *broker.Config) { hooksOf(c).Registry.AdvertisedURL = "https://broker.example" },
	} {
		t.Run(port, func(t *testing.T) {
			b, _ := startSecuredBroker(t, func(c *broker.Config) {
				delete(c.Settings, "authorizer.class.name")
				delete(c.Settings, "super.users")
				c.Listeners = append(c.Listeners, broker.Listener{Name: "PLAINTEXT", Listen: "127.0.0.1:0"})
				c.Listeners[0].AdvertisedHost = ""
				c.PublicMetrics = true
				hooksOf(c).Registry = registryhook.New("127.0.0.1:0")
			}, expose)
			api := "http://" + startup.LocalAddress(b.Addresses().HTTP)
			registry := "http://" + startup.LocalAddress(b.RegistryAddress())

			anonymous := &http.Transport{DialContext: new(net.Dialer).DialContext, DisableKeepAlives: true}
			check := func(transport http.RoundTripper, method, url, header string, want int) {
				t.Helper()
				body := strings.NewReader(`{"schema": "\"string\""}`)
				r, err := http.NewRequestWithContext(t.Context(), method, url, body)
				if err != nil {
					t.Fatal(err)
				}
				r.Header.Set("Content-Type", "application/json")
				if header != "" {
					r.Header.Set(header, "192.0.2.1")
				}

				resp, err := transport.RoundTrip(r)
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				if resp.StatusCode != want {
					t.Errorf("%s %s, %T, header %q: got %s, want %d", method, url, transport, header, resp.Status, want)
				}
			}

			for _, path := range []string{"/healthz", "/version", "/metrics"} {
				check(anonymous, http.MethodGet, api+path, "", http.StatusOK)
			}
			check(anonymous, http.MethodGet, api+"/console/topics", "", http.StatusUnauthorized)
			check(anonymous, http.MethodDelete, registry+"/subjects/s", "", http.StatusUnauthorized)

			cli := httpauth.WithLocalToken(anonymous)
			for _, url := range []string{api + "/admin/status", api + "/debug/stages", registry + "/schemas/types"} {
				check(anonymous, http.MethodGet, url, "", http.StatusUnauthorized)
				check(cli, http.MethodGet, url, "", http.StatusOK)
			}
			check(cli, http.MethodGet, api+"/admin/status", "X-Forwarded-For", http.StatusUnauthorized)
			check(cli, http.MethodGet, registry+"/subjects", "X-Forwarded-For", http.StatusUnauthorized)
			check(cli, http.MethodPost, registry+"/subjects/s/versions", "", http.StatusOK)
		})
	}
}

func TestAllowAnonymousHTTPNeedsAnonymousListener(t *testing.T) {
	b, _ := startSecuredBroker(t, func(c *broker.Config) {
		c.Settings["super.users"] = "User:admin;User:ANONYMOUS"
		c.AllowAnonymousHTTP = true
	})

	if got, _ := getAsUser(t, b, "", "", "/admin/node"); got != http.StatusUnauthorized {
		t.Errorf("got status %d, want 401", got)
	}
}

// A cached console session must not reconnect with a mechanism that no longer has its password.
func TestConsoleSessionFollowsCredentialChanges(t *testing.T) {
	b, options := startSecuredBroker(t, func(c *broker.Config) {
		c.Settings["sasl.enabled.mechanisms"] = "SCRAM-SHA-256,SCRAM-SHA-512"
	})
	admin := kadm.NewClient(newSuperUserClient(t, options, "t"))
	check := func(all kadm.AlteredUserSCRAMs, err error) {
		t.Helper()
		if err := errors.Join(err, all.Error()); err != nil {
			t.Fatal(err)
		}
	}
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		check(admin.AlterUserSCRAMs(t.Context(), nil,
			[]kadm.UpsertSCRAM{{User: "bob", Mechanism: m, Iterations: 4096, Password: "secret"}}))
		if code, page := getAsUser(t, b, "bob", "secret", "/console/topics"); code != http.StatusOK {
			t.Errorf("%s: got %d, want 200: %s", m, code, page)
		}
		check(admin.AlterUserSCRAMs(t.Context(), []kadm.DeleteSCRAM{{User: "bob", Mechanism: m}}, nil))
	}
}

func TestConsolePrefersFirstEncryptedSASLListener(t *testing.T) {
	for protocols, want := range map[string]int{
		"INTERNAL:SASL_SSL,EXTERNAL:SASL_SSL":       0,
		"INTERNAL:SASL_SSL,EXTERNAL:SASL_PLAINTEXT": 0,
		"INTERNAL:SASL_PLAINTEXT,EXTERNAL:SASL_SSL": 1,
	} {
		t.Run(strings.ReplaceAll(protocols, ",", " "), func(t *testing.T) { // key store paths cannot contain commas
			b, _ := startSecuredBroker(t, func(c *broker.Config) {
				c.Listeners = []broker.Listener{
					{Name: "INTERNAL", Listen: "127.0.0.1:0"}, {Name: "EXTERNAL", Listen: "127.0.0.1:0"},
				}
				c.Settings["listener.security.protocol.map"] = protocols
			})
			if got, listeners := b.ConsoleLoginAddress(), b.Addresses().Kafka; got != listeners[want].Advertised {
				t.Errorf("got %s, want listener %d of %v", got, want, listeners)
			}
		})
	}
}

func TestRegistryAcceptsItsAdvertisedHost(t *testing.T) {
	b := startSingleBroker(t, memory.New(), func(c *broker.Config) {
		hooksOf(c).Registry = registryhook.New("127.0.0.1:0")
		hooksOf(c).Registry.AdvertisedURL = "http://schemas.example:8081"
	})
	defer stopBrokers(t, b)

	for host, wantDenied := range map[string]bool{"schemas.example:8081": false, "rebound.example:8081": true} {
		status := requestRegistry(t, b, func(r *http.Request) { r.Host = host })
		if denied := status == http.StatusForbidden; denied != wantDenied {
			t.Errorf("Host %s: got status %d, want denied = %t", host, status, wantDenied)
		}
	}
}

// requestRegistry sends an anonymous request to the schema registry and returns the status.
func requestRegistry(t *testing.T, b *broker.Broker, change func(*http.Request)) int {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+b.RegistryAddress()+"/subjects", nil)
	if err != nil {
		t.Fatal(err)
	}
	change(r)

	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	return resp.StatusCode
}
