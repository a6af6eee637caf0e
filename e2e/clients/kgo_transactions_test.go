//go:build clients

package clients

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// txnSuiteTimeout limits franz-go's TestTxnEtl, which copies nine million records.
const txnSuiteTimeout = 15 * time.Minute

// TestFranzGoTransactionSuite runs franz-go's TestTxnEtl: consume-transform-produce pipelines with
// changing membership and each assignor. KGO_TEST_RECORDS overrides the record count.
func TestFranzGoTransactionSuite(t *testing.T) {
	c := cluster.Start(t, 3)
	ctx, cancel := context.WithTimeout(t.Context(), txnSuiteTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "go", "test", "-count=1", "-v", "-timeout", txnSuiteTimeout.String(),
		"-run", "^TestTxnEtl$", "github.com/twmb/franz-go/pkg/kgo")
	cmd.Env = append(os.Environ(), "KGO_SEEDS="+strings.Join(c.Seeds(), ","), "KGO_TEST_RF=3")
	out, err := cmd.CombinedOutput()
	output := string(out[max(0, len(out)-8000):])
	if err != nil || !strings.Contains(output, "--- PASS: TestTxnEtl ") {
		t.Fatalf("%v\n%s", err, output)
	}
	t.Log(output)
}
