package broker_test

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
)

// Metrics expose topic, group and user names, so they require authorization unless PublicMetrics is
// set. Health checks are always public.
func TestMetricsRequireAuthorization(t *testing.T) {
	for _, open := range []bool{false, true} {
		// Run sequentially, or the leak check would see the other subtest's goroutines.
		t.Run(fmt.Sprint("open=", open), func(t *testing.T) {
			b, _ := startSecuredBroker(t, func(c *broker.Config) {
				c.AdminToken, c.PublicMetrics = "for operators", open
			})
			for token, allowed := range map[string]bool{"": open, "Bearer guess": open, "Bearer for operators": true} {
				code, text := getWithRequest(t, b, "/metrics", func(r *http.Request) {
					r.Header.Set("Authorization", token)
				})
				if (code == http.StatusOK) != allowed || strings.Contains(text, "troupe_") != allowed ||
					!allowed && code != http.StatusUnauthorized {
					t.Errorf("public=%t, Authorization %q: unexpected response %d %.200s", open, token, code, text)
				}
			}
			for _, path := range []string{"/healthz", "/readyz"} {
				if code, text := getAsUser(t, b, "", "", path); code != http.StatusOK {
					t.Errorf("%s: %d %s", path, code, text)
				}
			}
		})
	}
}

// Login attempts are counted by listener, mechanism and result.
func TestMetricsCountLogins(t *testing.T) {
	b, _ := startSecuredBroker(t, func(c *broker.Config) { c.PublicMetrics = true })
	for range 3 {
		getAsUser(t, b, "mallory", "guess", "/admin/node")
	}
	rejected := regexp.MustCompile(
		`troupe_logins_total\{.*listener="HTTPS",mechanism="BASIC",.*result="failure".*\} 3\n`)
	if text := getPage(t, b, "/metrics"); !rejected.MatchString(text) {
		t.Errorf("metrics do not report 3 rejected logins:\n%s", text)
	}
}
