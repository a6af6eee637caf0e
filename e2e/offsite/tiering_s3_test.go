//go:build s3

package offsite

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/s3test"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/storagetest/buckettest"
)

func openBucket(t *testing.T, url string) objstore.Bucket {
	b, err := objstore.Open(t.Context(), url)
	must(t, err)
	t.Cleanup(func() { b.Close() })
	return b
}

func TestBucketContract(t *testing.T) { buckettest.Run(t, openBucket(t, newBucketURL(t))) }

func TestS3FaultsLoseNoRecords(t *testing.T) {
	const records = 12
	server := s3test.Start(t)
	server.UseTLS(t)
	f := startTieredCluster(t, server.URL(), 1, troupetest.Setting("object.store.request.timeout.ms", "2000"))
	server.Inject(5, s3test.SlowDown, s3test.Stall, s3test.Truncate)
	f.produce(f.client, records)
	f.awaitOffset(earliestLocal, records)
	f.wantValues(f.values)
	if n := server.Injected(); n < 6 {
		t.Errorf("%d faults were injected, want at least 6", n)
	}
	server.Inject(0)
	f.awaitObjects(records) // The orphans of failed uploads are deleted.

	t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
	if objstore.Check(t.Context(), openBucket(t, server.URL()), "checks/wrong") == nil {
		t.Error("the check passed with wrong credentials")
	}
}

func TestS3URLRequestsEncryption(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		const header = "X-Amz-Server-Side-Encryption"
		if r.URL.Path != "/b/p/key" || r.Header.Get(header) != "aws:kms" ||
			r.Header.Get(header+"-Aws-Kms-Key-Id") != "k" {
			t.Errorf("request for %s has headers %v", r.URL.Path, r.Header)
		}
	}))
	defer server.Close()
	const url = "s3://b/p?region=r&anonymous=true&use_path_style=true&ssetype=aws:kms&kmskeyid=k&endpoint="
	must(t, openBucket(t, url+server.URL).Put(t.Context(), "key", []byte("data")))
}
