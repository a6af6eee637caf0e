package broker_test

import (
	"html"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker"
)

const proxyPrefix = "/tools/kafka"

// startPrefixProxy starts a reverse proxy that serves b below proxyPrefix and rewrites no
// responses. It returns the URL of the prefix.
func startPrefixProxy(t *testing.T, b *broker.Broker) string {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: b.Addresses().HTTP})
	server := httptest.NewServer(http.StripPrefix(proxyPrefix, proxy))
	t.Cleanup(server.Close)
	return server.URL + proxyPrefix
}

// requestAsAdmin submits form, or sends a GET request if it is nil. It follows redirects.
func requestAsAdmin(t *testing.T, target, origin string, form url.Values) (status int, final *url.URL, page string) {
	t.Helper()
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}

	r, err := http.NewRequestWithContext(t.Context(), method, target, strings.NewReader(form.Encode()))
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("admin", "secret")
	if form != nil {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Origin", origin)
	}

	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, resp.Request.URL, string(body)
}

// linksOf returns the resolved links, assets and form targets of a page on the page's own host.
func linksOf(t *testing.T, base *url.URL, page string) (links []*url.URL) {
	t.Helper()
	for _, match := range regexp.MustCompile(` (?:href|src|action)="([^"]*)"`).FindAllStringSubmatch(page, -1) {
		link, err := base.Parse(html.UnescapeString(match[1]))
		if err != nil {
			t.Fatal(err)
		}
		if link.Host == base.Host {
			links = append(links, link)
		}
	}
	return links
}

func TestConsoleBelowProxyPrefix(t *testing.T) {
	b, options := startSecuredBroker(t, func(*broker.Config) {})
	client := newSuperUserClient(t, options, "orders")
	produceRecords(t, client, &kgo.Record{Topic: "orders", Key: []byte("k"), Value: []byte("v")})

	var committed kadm.Offsets
	committed.AddOffset("orders", 0, 0, -1)
	if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), "a/b", committed); err != nil {
		t.Fatal(err)
	}

	root := startPrefixProxy(t, b)
	origin := strings.TrimSuffix(root, proxyPrefix)

	t.Run("links", func(t *testing.T) {
		queue := []string{root + "/", root + "/console", root + "/console/login"}
		seen := map[string]bool{}
		for ; len(queue) > 0; queue = queue[1:] {
			status, base, page := requestAsAdmin(t, queue[0], "", nil)
			if status != http.StatusOK {
				t.Errorf("%s: got status %d at %s", queue[0], status, base)
				continue
			}

			// One page per path and set of parameters suffices.
			for _, link := range linksOf(t, base, page) {
				kind := link.Path + strings.Join(slices.Sorted(maps.Keys(link.Query())), ",")
				isInternalTopic := strings.Contains(link.Path, "/topics/__")
				if !seen[kind] && !isInternalTopic {
					seen[kind] = true
					queue = append(queue, link.String())
				}
			}
		}

		for _, path := range []string{"script.js", "logout", "groupname", "topics/orders/0/0/resend"} {
			if !seen[proxyPrefix+"/console/"+path] {
				t.Errorf("the crawl did not reach %s", path)
			}
		}
	})

	t.Run("error pages", func(t *testing.T) {
		for _, path := range []string{"no/such/page/", "no%2Fsuch%2Fpage"} {
			_, base, page := requestAsAdmin(t, root+"/console/"+path, "", nil)
			if icon := linksOf(t, base, page)[0].String(); icon != root+"/console/icon.svg" {
				t.Errorf("%s links to %s", path, icon)
			}
		}
	})

	t.Run("forms", func(t *testing.T) {
		produce := root + "/console/topics/orders/new"
		_, _, page := requestAsAdmin(t, produce, "", nil)
		form := url.Values{"token": {hiddenField(t, page, "token")}, "value": {"proxied"}}

		if status, _, _ := requestAsAdmin(t, produce, "http://evil.example", form); status != http.StatusForbidden {
			t.Errorf("got status %d for a form from another site", status)
		}

		status, final, _ := requestAsAdmin(t, produce, origin, form)
		if want := root + "/console/topics/orders/0/1"; status != http.StatusOK || final.String() != want {
			t.Errorf("got status %d at %s, want 200 at %s", status, final, want)
		}

		// A logout with another user's token redirects to the login and then to the overview.
		_, final, _ = requestAsAdmin(t, root+"/console/logout", origin, url.Values{"token": {"stale"}})
		if final.String() != root+"/console/" {
			t.Errorf("logout led to %s", final)
		}
	})
}
