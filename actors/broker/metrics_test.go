package broker_test

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
)

// Metrics name topics, groups and users: with an authorizer they are for whom it lets, unless they
// are left open. What load balancers ask for is for everybody.
func TestMetricsAreForWhoMayLook(t *testing.T) {
	for _, open := range []bool{false, true} {
		// One ends before the other begins: a goroutine that it starts would count as left by that.
		t.Run(fmt.Sprint("open=", open), func(t *testing.T) {
			b, _ := locked(t, func(c *broker.Config) { c.AdminToken, c.PublicMetrics = "for operators", open })
			for token, lets := range map[string]bool{"": open, "Bearer guess": open, "Bearer for operators": true} {
				code, text := get(t, b, "/metrics", func(r *http.Request) { r.Header.Set("Authorization", token) })
				if (code == http.StatusOK) != lets || strings.Contains(text, "troupe_") != lets || !lets && code != http.StatusUnauthorized {
					t.Errorf("left open %t, who says %q: %d %.200s", open, token, code, text)
				}
			}
			for _, path := range []string{"/healthz", "/readyz"} {
				if code, text := as(t, b, "", "", path); code != http.StatusOK {
					t.Errorf("%s: %d %s", path, code, text)
				}
			}
		})
	}
}

// Logins are counted by where they were tried and what came of them.
func TestLoginsAreCounted(t *testing.T) {
	b, _ := locked(t, func(c *broker.Config) { c.PublicMetrics = true })
	for range 3 {
		as(t, b, "mallory", "guess", "/statusz")
	}
	refused := regexp.MustCompile(`troupe_logins_total\{.*listener="HTTPS",mechanism="BASIC",.*result="refused".*\} 3\n`)
	if text := look(t, b, "/metrics"); !refused.MatchString(text) {
		t.Errorf("the metrics do not have three that were refused:\n%s", text)
	}
}
