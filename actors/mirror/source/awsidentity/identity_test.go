//go:build cloud

package awsidentity

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"testing"
	"time"
)

// The server implements the container credentials endpoint of ECS and EKS Pod Identity.
func TestChainRenewsExpiringCredentials(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		n, lifetime := requests.Add(1), time.Hour
		if n == 1 {
			lifetime = time.Minute
		}
		fmt.Fprintf(w, `{"AccessKeyId":"id%d","SecretAccessKey":"secret","Token":"session","Expiration":%q}`,
			n, time.Now().Add(lifetime).UTC().Format(time.RFC3339))
	}))
	defer server.Close()
	for name, value := range map[string]string{
		"AWS_CONTAINER_CREDENTIALS_FULL_URI": server.URL, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "",
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
		"AWS_ACCESS_KEY_ID": "", "AWS_PROFILE": "", "AWS_WEB_IDENTITY_TOKEN_FILE": "",
	} {
		t.Setenv(name, value)
	}
	var c chain
	for _, want := range []string{"id1", "id2", "id2"} {
		got, err := c.retrieve(t.Context())
		if err != nil || got.AccessKey != want || got.SecretKey != "secret" || got.SessionToken != "session" {
			t.Fatalf("got access key %q and %v, want %q with its secret and session token", got.AccessKey, err, want)
		}
	}
}
